//! Implements generated gRPC traits without `#[async_trait]`, which is slow to compile.
//!
//! That attribute gives each method its own lifetime bounds, so the compiler cannot reuse its proof that `Group` and the
//! catalog are `Send`. In a function without bounds, it proves that once for all methods.

use futures::stream::BoxStream;
use tonic::Status;

/// The replies of a streaming method.
pub(crate) type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;

/// Implements a service trait by calling the type's inherent `async fn` of the same name. Each line gives the request
/// and reply messages.
macro_rules! service {
    (
        impl $service:path => $api:ty;
        $(type $stream:ident = $stream_type:ty;)*
        $(fn $method:ident($request:ty) -> $reply:ty;)+
    ) => {
        impl $service for $api {
            $(type $stream = $stream_type;)*

            $(fn $method<'api: 'future, 'future>(
                &'api self,
                request: tonic::Request<$request>,
            ) -> futures::future::BoxFuture<'future, Result<tonic::Response<$reply>, tonic::Status>>
            where
                Self: 'future,
            {
                fn boxed(
                    api: &$api,
                    request: tonic::Request<$request>,
                ) -> futures::future::BoxFuture<'_, Result<tonic::Response<$reply>, tonic::Status>> {
                    Box::pin(<$api>::$method(api, request))
                }
                boxed(self, request)
            })+
        }
    };
}

pub(crate) use service;
