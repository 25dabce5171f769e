//! The answers of a call with a stream each way, from before it is accepted.

use futures::StreamExt;
use futures::future::BoxFuture;
use tonic::{Response, Status, Streaming};

type Call<T> = BoxFuture<'static, Result<Response<Streaming<T>>, Status>>;

/// Answers to come.
pub(super) enum Replies<T> {
    /// The call is not accepted yet.
    Opening(Call<T>),
    /// It is.
    Open(Box<Streaming<T>>),
}

impl<T> Replies<T> {
    /// The next one; `None` at the end. Not to be called again after an error.
    pub(super) async fn next(&mut self) -> Option<Result<T, Status>> {
        loop {
            match self {
                Self::Opening(call) => match call.await {
                    Ok(response) => *self = Self::Open(Box::new(response.into_inner())),
                    Err(status) => return Some(Err(status)),
                },
                Self::Open(replies) => return replies.next().await,
            }
        }
    }
}
