//! Deprecated aliases for the push request API.

use super::push_request::{PushRequest, PushRequester, PushRequests, push_requests};

/// The former name of [`PushRequester`].
#[deprecated(note = "renamed to `PushRequester`")]
pub type Announcer = PushRequester;

/// The former name of [`PushRequests`].
#[deprecated(note = "renamed to `PushRequests`")]
pub type Announcements = PushRequests;

/// The former name of [`PushRequest`].
#[deprecated(note = "renamed to `PushRequest`")]
pub type Announcement = PushRequest;

/// The former name of [`push_requests`].
#[deprecated(note = "renamed to `push_requests`")]
pub fn announcements() -> (PushRequester, PushRequests) {
    push_requests()
}

impl PushRequester {
    /// The former name of [`PushRequester::request_push`].
    #[deprecated(note = "renamed to `request_push`")]
    pub async fn announce(&self) {
        self.request_push().await;
    }
}
