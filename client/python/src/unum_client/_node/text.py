"""Decodes the files that users edit."""

import codecs


def decode_file(content: bytes) -> str:
    """Reads UTF-8, or UTF-16 after a byte order mark. A guess would garble other bytes, so they raise `ValueError`."""
    is_utf_16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    codec = "utf-16" if is_utf_16 else "utf-8-sig"
    try:
        text = content.decode(codec)
        # UTF-16 without its mark can be valid UTF-8, but then has a NUL beside each ASCII character.
        valid, found_nul, _ = text.partition("\0")
        if not found_nul:
            return text
    except UnicodeDecodeError as error:
        valid = error.object[: error.start].decode(codec).partition("\0")[0]

    line = valid.count("\n") + 1
    remedy = "convert the file with `iconv -f ENCODING -t UTF-8`"
    raise ValueError(f"line {line} is not {'UTF-16' if is_utf_16 else 'UTF-8'}; {remedy}")
