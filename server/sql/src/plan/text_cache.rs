//! Cache of parameterized statements, keyed by SQL text, so that a repeat with other values skips tokenizing.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};
use unum_proto::model::Value;

use crate::syntax::{Fingerprint, Template};

/// Texts that are remembered. The one that was not used for longest is forgotten.
const TEXTS_MAX: NonZeroUsize = NonZeroUsize::new(512).unwrap();

/// The texts that a replica knows.
#[derive(Debug)]
pub(crate) struct TextCache(Mutex<LruCache<String, Arc<Template>>>);

impl Default for TextCache {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(TEXTS_MAX)))
    }
}

/// Under what a text is known: its place, and what kinds of values are bound; none if it has no parameters, or others than texts and
/// whole numbers.
pub(crate) fn key(sql: &str, place: &str, parameters: &[Value]) -> Option<String> {
    let mut key = String::with_capacity(place.len() + parameters.len() + sql.len() + 2);
    key.push_str(place);
    key.push('\u{1}');
    for value in parameters {
        key.push(Template::letter(value)?);
    }
    key.push('\u{1}');
    key.push_str(sql);
    (!parameters.is_empty()).then_some(key)
}

impl TextCache {
    /// The fingerprint of a text with these values, if it is known.
    pub(crate) fn get(&self, key: &str, parameters: &[Value]) -> Option<Fingerprint> {
        let template = Arc::clone(self.lock().get(key)?);
        template.fingerprint(parameters)
    }

    /// Remembers a text.
    pub(crate) fn put(&self, key: String, template: Template) {
        self.lock().put(key, Arc::new(template));
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<String, Arc<Template>>> {
        self.0.lock()
    }
}
