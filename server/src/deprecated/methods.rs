//! Method names of earlier releases.

use hyper::Request;
use unum_catalog::State;
use unum_proto::model::{ClusterId, Principal};

use crate::frontend::tls::Caller;
use crate::service::audit::{AuditLog, Entry};
use crate::service::auth::login::LogInService;
use crate::service::cluster::admin::AdminService;
use crate::service::cluster::init::{self, InitialMember};
use crate::service::query::QueryService;
use crate::service::query_registry::{AdmissionError, OpenConnection, QueryHandle, QueryRegistry};

impl AdminService {
    #[doc(hidden)]
    pub fn note_backup(&self, user: String, address: String, refused: Option<String>) {
        self.audit_backup(user, address, refused);
    }
}

impl AuditLog {
    #[doc(hidden)]
    pub fn note(&self, entry: Entry) {
        self.record(entry);
    }

    #[doc(hidden)]
    pub fn note_of_stranger(&self, entry: Entry) {
        self.record_unauthenticated(entry);
    }
}

impl Caller {
    #[doc(hidden)]
    pub fn introduced<B>(request: Request<B>) -> Request<B> {
        Self::attach_caller(request)
    }
}

impl InitialMember {
    #[doc(hidden)]
    pub fn told(&self) -> String {
        self.waiting_message()
    }

    #[doc(hidden)]
    pub async fn nobody_is_elsewhere(&self, own: ClusterId) -> Result<(), init::Error> {
        self.check_members_can_join(own).await
    }
}

impl LogInService {
    #[doc(hidden)]
    pub fn whose(&self, token: &str) -> Result<Principal, String> {
        self.verify_token(token)
    }
}

impl OpenConnection {
    #[doc(hidden)]
    pub fn rests(&self, schema: &str) {
        self.set_idle(schema);
    }
}

impl QueryHandle {
    #[doc(hidden)]
    pub fn has_place(&self) -> bool {
        self.has_slot()
    }
}

impl QueryRegistry {
    #[doc(hidden)]
    pub fn let_wait(&self, query: &QueryHandle) -> Result<(), AdmissionError> {
        self.admit_waiting(query)
    }

    #[doc(hidden)]
    pub fn let_run(&self, query: &QueryHandle) -> Result<(), AdmissionError> {
        self.acquire_slot(query)
    }

    #[doc(hidden)]
    pub fn end_of_the_gone(&self, state: &State) {
        self.kill_invalid_logins(state);
    }

    #[doc(hidden)]
    pub fn runs_nothing(&self) -> Option<AdmissionError> {
        self.rejection_reason()
    }
}

impl QueryService {
    #[doc(hidden)]
    pub fn runs_nothing(&self) -> Option<String> {
        self.rejection_reason()
    }
}
