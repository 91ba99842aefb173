//! The session cookie.
//!
//! Browsers do not separate cookies by port, so the name contains the cluster ID: replicas of one cluster on a host share
//! a login, and other clusters there do not overwrite it. A token includes its signer's certificate chain. With large RSA
//! keys it exceeds the size of a cookie, and is split over several.

use std::time::Duration;

use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, HeaderValue};
use unum_proto::model::ClusterId;
use unum_proto::pki::token::TOKEN_CHARS_MAX;

/// Maximum token bytes per cookie. Longer tokens are split, because browsers drop a cookie whose name and value exceed
/// 4,096 bytes.
const PART_BYTES_MAX: usize = 4000;

const PARTS_MAX: usize = TOKEN_CHARS_MAX.div_ceil(PART_BYTES_MAX);

/// The session cookie of one cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct SessionCookie {
    pub cluster: ClusterId,
    pub is_tls: bool,
}

impl SessionCookie {
    fn name(self, part: usize) -> String {
        // The prefix keeps subdomains and plaintext pages from setting the cookie.
        format!("{}unum-{}-{part}", if self.is_tls { "__Host-" } else { "" }, self.cluster)
    }

    fn part(self, request: &HeaderMap, part: usize) -> Option<&[u8]> {
        let prefix = self.name(part) + "=";
        // The cookies of other applications on the host need not be ASCII.
        let pairs = request.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
        pairs.map(<[u8]>::trim_ascii).find_map(|pair| pair.strip_prefix(prefix.as_bytes()))
    }

    /// The token in a request, if it has one.
    pub(super) fn read(self, request: &HeaderMap) -> Option<String> {
        let parts = (0..PARTS_MAX).map_while(|part| self.part(request, part));
        Some(parts.map(String::from_utf8_lossy).collect::<String>()).filter(|token| !token.is_empty())
    }

    /// Response headers that replace the request's token with a Base64 token. An empty one removes the cookie.
    pub(super) fn write(self, request: &HeaderMap, token: &str, valid_for: Duration) -> HeaderMap {
        let scope = if self.is_tls { "Path=/; Secure" } else { "Path=/v1" };
        let mut chunks = token.as_bytes().chunks(PART_BYTES_MAX).map(String::from_utf8_lossy);
        let mut response = HeaderMap::new();
        for part in 0..PARTS_MAX {
            let (value, seconds) = match chunks.next() {
                Some(chunk) => (chunk, valid_for.as_secs()),
                None if part == 0 || self.part(request, part).is_some() => ("".into(), 0),
                None => continue,
            };
            let cookie = format!("{}={value}; Max-Age={seconds}; {scope}; HttpOnly; SameSite=Strict", self.name(part));
            response.append(SET_COOKIE, HeaderValue::try_from(cookie).expect("Base64 is valid in a header"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::num::NonZeroU64;

    use rand::distr::{Alphanumeric, SampleString};
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    /// A browser's cookies for one host.
    #[derive(Default)]
    struct Jar(BTreeMap<String, String>);

    impl Jar {
        fn request(&self) -> HeaderMap {
            let own: String = self.0.iter().map(|(name, value)| format!("; {name}={value}")).collect();
            let header = [b"other=\xff=\"; flag", own.as_bytes()].concat();
            HeaderMap::from_iter([(COOKIE, HeaderValue::from_bytes(&header).unwrap())])
        }

        fn store(&mut self, response: &HeaderMap) {
            for header in response.get_all(SET_COOKIE) {
                let (pair, attributes) = header.to_str().unwrap().split_once(';').unwrap();
                assert!(pair.len() <= 4096);
                let (name, value) = pair.split_once('=').unwrap();
                match attributes.contains("Max-Age=0;") {
                    true => self.0.remove(name),
                    false => self.0.insert(name.into(), value.into()),
                };
            }
        }
    }

    #[test]
    fn session_cookies_of_different_clusters_and_url_schemes_do_not_overwrite_each_other() {
        let cookies = [(1, false), (1, true), (2, true)]
            .map(|(id, is_tls)| SessionCookie { cluster: NonZeroU64::new(id).unwrap().into(), is_tls });
        let (mut random, mut jar, mut expected) = (StdRng::seed_from_u64(1), Jar::default(), [const { None }; 3]);
        for _ in 0..200 {
            let lengths = [0, 1, 3999, 4000, 4001, 8000, TOKEN_CHARS_MAX, random.random_range(0..TOKEN_CHARS_MAX)];
            let (which, length) = (random.random_range(0..3), lengths[random.random_range(0..lengths.len())]);
            let token = Alphanumeric.sample_string(&mut random, length);
            jar.store(&cookies[which].write(&jar.request(), &token, Duration::from_secs(60)));
            expected[which] = (length > 0).then_some(token);
            assert_eq!(cookies.map(|cookie| cookie.read(&jar.request())), expected);
        }
    }
}
