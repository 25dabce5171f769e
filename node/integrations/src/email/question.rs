//! Finds the question in an email, whose quotes and signature would dilute it.

use crate::language::strip_reply_subject;

/// Lines that end a letter, in lower case and without punctuation.
const CLOSINGS: &str = "regards|best regards|kind regards|warm regards|best|best wishes|sincerely|\
    yours sincerely|cheers|thanks|many thanks|thank you|mit freundlichen grüßen|viele grüße|\
    beste grüße|freundliche grüße|cordialement|bien cordialement|saludos|un saludo|atentamente|\
    atenciosamente|cumprimentos|cordiali saluti|met vriendelijke groet|pozdrawiam|с уважением";

/// Returns the subject and the sender's own lines, up to the signature.
pub(super) fn extract_question(text: &str) -> String {
    let lines = strip_reply_subject(text).lines().map(str::trim);
    let own = lines.filter(|line| !line.is_empty() && !line.starts_with('>'));

    // A letter may also open with thanks, below its subject and its greeting.
    let mut question = Vec::new();
    let mut has_sentence = false;
    for line in own {
        if line == "--" || has_sentence && starts_signature(line) {
            break;
        }
        has_sentence |= line.split_whitespace().count() > 3;
        question.push(line);
    }
    question.join("\n")
}

fn starts_signature(line: &str) -> bool {
    let words = line.trim_end_matches([',', '.', '!']).to_lowercase();
    CLOSINGS.split('|').any(|closing| closing == words)
        || words.starts_with("sent from my ")
        || words.starts_with("____")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_has_neither_quotes_nor_a_signature() {
        const ASKED: &str = "I was charged twice";

        for (before, after, kept) in [
            ("Invoice\n\n", "\n-- \nKim, Parcel Delivery", "Invoice\n"),
            ("", "\n\nKind regards,\nKim\nParcel Delivery", ""),
            ("", "\nMit freundlichen Grüßen\nKim", ""),
            ("", "\n\nSent from my phone", ""),
            ("", "\n________\nThis email is confidential", ""),
            ("Re: Your parcel\n\n> It is on its way\n", "", ""),
            ("Hi,\nThanks!\n", "\nThanks!\nKim", "Hi,\nThanks!\n"),
        ] {
            let question = extract_question(&format!("{before}{ASKED}{after}"));
            assert_eq!(question, format!("{kept}{ASKED}"));
        }
    }
}
