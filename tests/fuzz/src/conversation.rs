//! Fuzzes the masking of card numbers, Markdown and the event ids of streams.

use meridian_chat_api::conversation::cursor::{apply_staff_id, format_staff_id, parse_visitor_id};
use meridian_core::limits::MESSAGE_BYTES_MAX;
use meridian_engine::card_numbers::mask_text;
use meridian_engine::convert::formatting::spans_to_api;
use meridian_markup::parse_markdown;
use meridian_proto::livechat::v1::ConversationCursor;

use crate::source::FuzzInput;

/// Checks that any text gives a message with valid spans, and HTML without a script.
pub fn markdown(data: &[u8]) {
    let typed = String::from_utf8_lossy(data);
    let parsed = parse_markdown(&typed, MESSAGE_BYTES_MAX);

    assert_eq!(parsed.text.is_empty(), typed.is_empty());
    assert_eq!(spans_to_api(parsed.view()).len(), parsed.spans.len());
    assert!(!parsed.view().to_html().contains("<script"));
}

/// Checks that masking replaces only digits, and that no surrounding text hides a card number.
pub fn cards(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if let Some(masked) = mask_text(&text) {
        assert_eq!(masked.chars().count(), text.chars().count());
        let mut pairs = text.chars().zip(masked.chars());
        assert!(pairs.all(|(old, new)| old == new || old.is_numeric() && new == '*'));
    }
    // Without the semicolon, the text could make the digits part of a valid IBAN.
    let masked = mask_text(&format!("{text};4111 1111 1111 1111 {text}")).expect("a card number");
    let card: String = masked.chars().skip(text.chars().count()).take(15).collect();
    assert_eq!(card, ";**** **** ****");
}

/// Checks that errors name the header, and that an id restores the positions of its own chats only.
pub fn cursor(data: &[u8]) {
    let start = ["c1", "c2"].map(|id| ConversationCursor {
        chat_id: id.into(),
        ..Default::default()
    });
    let errors = [
        parse_visitor_id(data).err(),
        apply_staff_id(data, &mut start.clone()).err(),
    ];
    assert!(
        errors
            .iter()
            .flatten()
            .all(|error| error.message().starts_with("last-event-id: "))
    );

    let (mut source, mut moved, mut restored) = (FuzzInput::new(data), start.clone(), start);
    for cursor in &mut moved {
        (cursor.after_number, cursor.after_note_number) =
            (source.u64() as u32, source.u64() as u32);
    }
    let id = format_staff_id(&moved);
    apply_staff_id(id.as_bytes(), &mut restored).expect("its own id");
    assert_eq!(restored, moved);
    restored.reverse();
    assert!(apply_staff_id(id.as_bytes(), &mut restored).is_err());
}
