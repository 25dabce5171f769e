//! `meridian email receive`.

use std::io::Read;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::email_service_client::EmailServiceClient;

use crate::commands::Context;
use crate::error::CliError;

/// `EX_TEMPFAIL` of sysexits.h: the mail server keeps the email and retries. It bounces the email
/// after any other failure.
pub const EXIT_RETRY: u8 = 75;
/// Maximum size of an email that fits a node's limit on the request.
const EMAIL_BYTES_MAX: usize = 30_000_000 - 16;
/// Size of the start of a larger email, from which the node reads the headers.
const HEAD_BYTES: usize = 100 << 10;

/// Passes the email on standard input to the cluster.
///
/// # Errors
/// Fails if the cluster does not take the email.
pub async fn receive_email(context: &Context) -> Result<(), CliError> {
    let request = read_request(std::io::stdin())?;
    let call = context.call(request, EmailServiceClient::receive_email);
    let response = call.await?;

    let chat = &response.chat_id;
    context
        .output
        .print_document(&response, || match response.result() {
            api::EmailResult::Automatic => "ignored an automatic email".to_owned(),
            api::EmailResult::Refused => format!("ignored the email: {}", response.reason),
            api::EmailResult::Held => "held the email as spam, for review".to_owned(),
            api::EmailResult::Duplicate => format!("chat {chat} has this email already"),
            _ => format!("added the email to chat {chat}"),
        })
}

/// Reads any input into a request that a node accepts.
fn read_request(mut input: impl Read) -> std::io::Result<api::ReceiveEmailRequest> {
    let mut message = Vec::new();
    let mut start = input.by_ref().take(EMAIL_BYTES_MAX as u64);
    start.read_to_end(&mut message)?;

    let truncated = std::io::copy(&mut input, &mut std::io::sink())? > 0;
    if truncated {
        message.truncate(HEAD_BYTES);
    } else if message.is_empty() {
        message.push(b'\n');
    }
    Ok(api::ReceiveEmailRequest { message, truncated })
}

/// Returns the exit code that tells a mail server to keep the email, unless the cluster has it.
pub fn choose_exit_code(error: &CliError) -> u8 {
    match error {
        CliError::OutputClosed => crate::error::exit::OK,
        _ => EXIT_RETRY,
    }
}

/// Returns true if the program's arguments name this command, even if they are invalid.
pub fn is_requested() -> bool {
    let mut arguments = std::env::args_os();
    arguments.any(|word| word == "email") && arguments.any(|word| word == "receive")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_input_fits_a_request() {
        for (size, sent, truncated) in [
            (0, 1, false),
            (EMAIL_BYTES_MAX, EMAIL_BYTES_MAX, false),
            (EMAIL_BYTES_MAX + 1, HEAD_BYTES, true),
        ] {
            let request = read_request(vec![b'a'; size].as_slice()).expect("a request");
            assert_eq!(
                (request.message.len(), request.truncated),
                (sent, truncated)
            );
        }
    }
}
