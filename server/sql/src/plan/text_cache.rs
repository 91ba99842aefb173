//! Cache of parameterized statements, keyed by SQL text, so that a repeat with other values skips tokenizing.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};
use unum_dialect::syntax::{Fingerprint, Template};
use unum_proto::model::Value;

/// Capacity of the LRU cache, in statements.
const TEXTS_MAX: NonZeroUsize = NonZeroUsize::new(512).unwrap();

/// Caches fingerprint templates by SQL text.
#[derive(Debug)]
pub(crate) struct TextCache(Mutex<LruCache<String, Arc<Template>>>);

impl Default for TextCache {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(TEXTS_MAX)))
    }
}

/// Builds the cache key from the session context `place`, the parameter types and the SQL. Returns `None` if there are
/// no parameters, or if any is not a string or a non-negative integer.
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
    /// Binds `parameters` to the cached template, if there is one.
    pub(crate) fn get(&self, key: &str, parameters: &[Value]) -> Option<Fingerprint> {
        let template = Arc::clone(self.lock().get(key)?);
        template.fingerprint(parameters)
    }

    pub(crate) fn put(&self, key: String, template: Template) {
        self.lock().put(key, Arc::new(template));
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<String, Arc<Template>>> {
        self.0.lock()
    }
}
