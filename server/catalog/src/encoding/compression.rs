//! In-memory zstd compression.
//!
//! Each thread reuses its contexts, because creating one costs half as much as compressing 1 KiB.

use std::cell::RefCell;
use std::io;

use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::get_frame_content_size;

/// zstd's fastest ordinary level; rows of metrics gain little from a higher one.
const LEVEL: i32 = 1;

thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> =
        RefCell::new(Compressor::new(LEVEL).expect("a level of zstd's"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// Compresses into one frame that declares its uncompressed size.
pub(crate) fn compress(bytes: &[u8]) -> Vec<u8> {
    COMPRESSOR.with_borrow_mut(|zstd| zstd.compress(bytes)).expect("compression in memory does not fail")
}

/// The inverse of [`compress`].
///
/// # Errors
///
/// If the frame is invalid or its content exceeds `bytes_max`.
pub(crate) fn decompress(frame: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let bytes = get_frame_content_size(frame).ok().flatten().and_then(|bytes| usize::try_from(bytes).ok());
    let bytes = bytes.ok_or_else(|| io::Error::other("not a zstd frame with a declared content size"))?;
    if bytes > bytes_max {
        return Err(io::Error::other(format!("{bytes} bytes; the limit is {bytes_max}")));
    }
    DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(frame, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decompressor_is_reusable_after_invalid_input() {
        let texts = [Vec::new(), b"x".repeat(100_000), (0..=255).collect()];
        for text in &texts {
            let frame = compress(text);
            assert_eq!(&decompress(&frame, 100_000).unwrap(), text);
            assert!(decompress(&frame[..frame.len() - 1], 100_000).is_err());
            assert!(decompress(&[&frame[..], b"x"].concat(), 100_000).is_err());
            assert_eq!(&decompress(&frame, 100_000).unwrap(), text);
        }
        assert!(decompress(&compress(&texts[1]), 99_999).unwrap_err().to_string().contains("the limit is 99999"));
        assert!(decompress(b"", 9).is_err() && decompress(b"no frame", 9).is_err());
    }
}
