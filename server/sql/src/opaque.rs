//! A box that hides its content from the compiler's `Send` and `Sync` checks.
//!
//! sqlparser's syntax tree and DataFusion's session reach hundreds of mutually recursive types. The compiler walks them
//! again for each future that can reach one, which takes minutes in the server crate. Behind a trait object they are
//! checked once, where the box is created.

use std::fmt::{self, Debug};
use std::ops::Deref;

/// A box that dereferences to `T`, but hides `T` behind a trait object to speed up the compiler's `Send` and `Sync`
/// checks.
pub(crate) struct Opaque<T>(Box<dyn Holder<T>>);

trait Holder<T>: Send + Sync {
    fn get(&self) -> &T;
}

impl<T: Send + Sync> Holder<T> for T {
    fn get(&self) -> &T {
        self
    }
}

impl<T: Send + Sync + 'static> From<T> for Opaque<T> {
    fn from(value: T) -> Self {
        Self(Box::new(value))
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        <dyn Holder<T> as Holder<T>>::get(&*self.0)
    }
}

impl<T: Clone + Send + Sync + 'static> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        T::clone(self).into()
    }
}

impl<T: Debug> Debug for Opaque<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}
