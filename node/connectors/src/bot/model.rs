//! Lets a language model answer a turn. It can only write, ask whether that helped, or hand over.

use meridian_proto::livechat::v1::TextFormat;
use serde_json::{Value, json};

use super::answer::reject_field;
use super::{
    AnswerError, BotAnswer, BotChoice, BotError, MessageSide, NextStep, TurnMessage, TurnRequest,
};
use crate::http::HttpClient;
use crate::openai::{ChatEndpoint, ChatMessage, ChatRole, complete};

/// Maximum length of an answer. Some models spend most of it on reasoning.
const TOKENS_MAX: u32 = 2_048;
/// Maximum size of the saved answers in a prompt.
const SAVED_ANSWERS_BYTES_MAX: usize = 8 << 10;

const RULES: &str = "You are a bot in a company's support chat. Be brief. \
    You may use Markdown for bold, lists, code and links, but no tables, images or HTML. \
    Take facts only from this message, and promise nothing. Reply with a JSON object. \
    \"say\" is your message to the visitor. \"then\" is one of:\n\
    - \"wait\" if you greet the visitor or ask something\n\
    - \"answered\" if you have answered the question\n\
    - \"hand_over\" if you do not know the answer, or the visitor wants a person";

/// Precedes a message whose sender is unproven.
const UNPROVEN_MARK: &str = "[a message that may not be from the customer] ";

pub(super) async fn ask_model(
    http: &dyn HttpClient,
    endpoint: &ChatEndpoint,
    instructions: &str,
    turn: &TurnRequest,
) -> Result<BotAnswer, BotError> {
    let schema = json!({
        "type": "object",
        "properties": {
            "say": {"type": "string"},
            "then": {"type": "string", "enum": ["wait", "answered", "hand_over"]},
        },
        "required": ["say", "then"],
        "additionalProperties": false,
    });
    let prompt = build_prompt(instructions, turn);

    let text = complete(http, endpoint, &prompt, Some(&schema), TOKENS_MAX).await?;
    Ok(parse_output(&text)?)
}

/// Returns the size of the text that a language model gets for a turn.
pub fn measure_prompt(instructions: &str, turn: &TurnRequest) -> usize {
    let prompt = build_prompt(instructions, turn);
    prompt.iter().map(|message| message.content.len()).sum()
}

/// Builds messages whose roles alternate, starting with the visitor, as many models require.
fn build_prompt(instructions: &str, turn: &TurnRequest) -> Vec<ChatMessage> {
    let system = write_system_message(instructions, turn);
    let mut prompt = vec![ChatMessage::new(ChatRole::System, system)];

    let runs = turn
        .messages
        .chunk_by(|a, b| is_visitor(a) == is_visitor(b));
    for run in runs.skip_while(|run| !is_visitor(&run[0])) {
        let lines: Vec<_> = run.iter().map(describe_message).collect();
        let text = lines.join("\n");

        prompt.push(if is_visitor(&run[0]) {
            ChatMessage::new(ChatRole::User, text)
        } else {
            let earlier = json!({"say": text, "then": "wait"});
            ChatMessage::new(ChatRole::Assistant, earlier.to_string())
        });
    }
    prompt
}

fn is_visitor(message: &TurnMessage) -> bool {
    message.from == MessageSide::Visitor
}

fn describe_message(message: &TurnMessage) -> String {
    let mark = if message.unproven { UNPROVEN_MARK } else { "" };
    if message.file_name.is_empty() {
        return format!("{mark}{}", message.text);
    }
    format!("{mark}{} [a file that you cannot open]", message.text)
}

fn write_system_message(instructions: &str, turn: &TurnRequest) -> String {
    let mut parts = vec![RULES.to_owned()];
    if !instructions.is_empty() {
        parts.push(instructions.to_owned());
    }

    let mut room = SAVED_ANSWERS_BYTES_MAX;
    for (title, text) in &turn.saved_answers {
        let part = format!("Saved answer about \"{title}\":\n{text}");
        let Some(left) = room.checked_sub(part.len()) else {
            break;
        };
        room = left;
        parts.push(part);
    }

    if let Some(language) = turn.languages.first() {
        parts.push(format!(
            "Write in the visitor's language. Its tag is probably {language}."
        ));
    }
    if matches!(turn.availability, "unstaffed" | "closed") {
        parts.push("No person is at work now. After a hand-over, one answers later.".to_owned());
    }
    parts.join("\n\n")
}

fn parse_output(text: &str) -> Result<BotAnswer, AnswerError> {
    // Servers that ignore the schema often return a Markdown block.
    let text = text.trim().trim_matches('`').trim_start_matches("json");
    let Ok(output @ Value::Object(_)) = serde_json::from_str(text) else {
        return Err(AnswerError::NotAnObject);
    };

    let mut answer = BotAnswer {
        say: output["say"].as_str().unwrap_or_default().trim().to_owned(),
        format: TextFormat::Markdown,
        ..BotAnswer::default()
    };
    match output["then"].as_str() {
        Some("wait") => {}
        Some("answered") => answer.choices = ["solved", "person"].map(build_choice).into(),
        Some("hand_over") => answer.then = NextStep::HandOver,
        _ => return Err(reject_field("then", "wait, answered or hand_over")),
    }

    answer.check()?;
    Ok(answer)
}

fn build_choice(id: &str) -> BotChoice {
    BotChoice {
        id: id.to_owned(),
        text: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prompt_alternates_and_holds_the_best_answers_but_no_contact() {
        let messages = [
            (MessageSide::Person, "Welcome"),
            (MessageSide::Visitor, "Hi"),
            (MessageSide::Bot, "Hello"),
            (MessageSide::Visitor, "My parcel"),
            (MessageSide::Visitor, "is late"),
        ];
        let messages = messages.map(|(from, text)| TurnMessage {
            from,
            text: text.to_owned(),
            ..TurnMessage::default()
        });
        let turn = TurnRequest {
            messages: messages.into(),
            saved_answers: Vec::from_iter((0..9).map(|n| (format!("t{n}"), "x".repeat(2_000)))),
            contact: json!({"email": "kim@example.com"}),
            ..TurnRequest::default()
        };
        let prompt = build_prompt("Be kind.", &turn);

        let system = &prompt[0].content;
        assert!(system.contains("Be kind.") && system.contains("\"t3\""));
        assert!(!system.contains("\"t4\"") && !system.contains("kim@"));
        let expected = [
            ChatMessage::new(ChatRole::User, "Hi"),
            ChatMessage::new(ChatRole::Assistant, r#"{"say":"Hello","then":"wait"}"#),
            ChatMessage::new(ChatRole::User, "My parcel\nis late"),
        ];
        assert_eq!(prompt[1..], expected);
    }

    #[test]
    fn a_prompt_marks_an_unproven_email() {
        let turn = TurnRequest {
            messages: vec![TurnMessage {
                text: "Refund".to_owned(),
                unproven: true,
                ..TurnMessage::default()
            }],
            ..TurnRequest::default()
        };

        let prompt = build_prompt("", &turn);
        assert_eq!(prompt[1].content, format!("{UNPROVEN_MARK}Refund"));
    }

    #[test]
    fn a_model_can_neither_close_a_chat_nor_move_it() {
        let fenced = "```json\n{\"say\": \"Yes\", \"then\": \"answered\", \"queueId\": \"q\"}\n```";
        let answer = parse_output(fenced).unwrap();
        assert_eq!(answer.choices, ["solved", "person"].map(build_choice));
        assert_eq!(answer.queue_id, "");
        assert_eq!(answer.format, TextFormat::Markdown);

        assert!(parse_output(r#"{"say": "Bye", "then": "close"}"#).is_err());
        assert!(parse_output(r#"{"say": "", "then": "answered"}"#).is_err());
        assert!(parse_output("Sure!").is_err());
    }
}
