//! `meridian email receive`.

use std::io::Read as _;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::email_service_client::EmailServiceClient;
use tonic::Code;

use crate::commands::Context;
use crate::error::CliError;

/// `EX_DATAERR` of sysexits.h: the email is not acceptable.
const EXIT_BAD_EMAIL: u8 = 65;
/// `EX_NOUSER`: the recipient does not exist.
const EXIT_NO_RECIPIENT: u8 = 67;
/// `EX_TEMPFAIL`: the mail server keeps the email and retries.
const EXIT_RETRY: u8 = 75;

/// Passes the email on standard input to the cluster.
///
/// # Errors
/// Fails if the cluster does not take the email.
pub async fn receive_email(context: &Context) -> Result<(), CliError> {
    let mut message = Vec::new();
    std::io::stdin().read_to_end(&mut message)?;

    let request = api::ReceiveEmailRequest { message };
    let call = context.call(request, EmailServiceClient::receive_email);
    let response = call.await?;

    let chat = &response.chat_id;
    context
        .output
        .print_document(&response, || match response.result() {
            api::EmailResult::Automatic => "ignored an automatic email".to_owned(),
            api::EmailResult::Duplicate => format!("chat {chat} has this email already"),
            _ => format!("added the email to chat {chat}"),
        })
}

/// Returns the exit code that tells a mail server to bounce the email or to keep it.
///
/// Only a fault of the email bounces it. A wrong key or a stopped cluster must lose no reply.
pub fn choose_exit_code(error: &CliError) -> u8 {
    let error = match error {
        CliError::Server(error) => error,
        CliError::OutputClosed => return error.exit_code(),
        _ => return EXIT_RETRY,
    };

    match error.code {
        Code::NotFound => EXIT_NO_RECIPIENT,
        Code::InvalidArgument | Code::OutOfRange => EXIT_BAD_EMAIL,
        Code::ResourceExhausted if error.retry_after.is_none() => EXIT_BAD_EMAIL,
        _ => EXIT_RETRY,
    }
}
