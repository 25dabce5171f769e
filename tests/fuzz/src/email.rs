//! Fuzzes the parser of incoming email.

use meridian_core::limits::{FILE_NAME_BYTES_MAX, MESSAGE_BYTES_MAX};
use meridian_integrations::email::incoming::{IncomingEmail, split_into_messages};

/// Bounds the text that one byte can become, through a charset and the marks of nested quotes.
const GROWTH_MAX: usize = 16;

/// Reads the input as an email, and as the body of an email in each kind of text.
pub fn email(data: &[u8]) {
    check_email(data);

    for kind in ["html", "plain", "plain; format=flowed; delsp=yes"] {
        let head = format!("To: a@example.com\nContent-Type: text/{kind}\n\n");
        let is_read = check_email(&[head.as_bytes(), data].concat());
        assert!(is_read || data.len() > 50_000, "a short text is rejected");
    }
}

/// Checks that the result is bounded by the input, and that its messages lose nothing. Returns
/// false if the email is rejected.
fn check_email(raw: &[u8]) -> bool {
    let Ok(mut email) = IncomingEmail::parse(raw) else {
        return false;
    };
    email.hide_signatures(["asixteenbytesign"]);
    email.hide_chat_links();

    let file_bytes: usize = email.files.iter().map(|file| file.content.len()).sum();
    assert!(file_bytes <= 2 * raw.len());
    assert!(
        email
            .files
            .iter()
            .all(|f| f.name.len() <= FILE_NAME_BYTES_MAX)
    );
    assert!(email.text.len() + email.quoted_text.len() <= GROWTH_MAX * raw.len());
    assert!(!email.text.contains('\0'));

    let messages = split_into_messages(&email.text, &email.quoted_text);
    let mut sizes = messages.iter().map(|m| m.text.len() + m.quoted_text.len());
    assert!(sizes.all(|size| (1..=MESSAGE_BYTES_MAX).contains(&size)));

    let text: String = messages.iter().map(|m| m.text.as_str()).collect();
    let quote: String = messages.iter().map(|m| m.quoted_text.as_str()).collect();
    assert_eq!((text, quote), (email.text, email.quoted_text));
    true
}
