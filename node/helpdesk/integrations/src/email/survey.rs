//! Signs the survey link of an email, and renders the page that it opens.
//!
//! The page is a plain form. Mail scanners open links, so only its POST stores an answer.

use maud::{DOCTYPE, Html, html};
use meridian_core::ids::ChatId;
use meridian_core::model::event::SurveyKind;
use meridian_core::model::quality::SURVEY_OPEN_MS;
use meridian_core::state::{Chat, State};
use meridian_engine::colors::choose_label_color;
use meridian_engine::grants::{LinkRecipient, find_link_token};
use meridian_identity::credentials::visitor_tokens::{sign_visitor_value, verify_visitor_value};
use meridian_rpc::protocol::SURVEY_PATH;
use meridian_time::{Millis, UtcTime};

use super::brand::{DEFAULT_COLOR, choose_words, find_brand};
use super::words::Words;

const TOKEN_PREFIX: &str = "msurvey.";
/// A node whose clock is behind must accept a new link.
const LIFETIME_MS_MAX: Millis = SURVEY_OPEN_MS.saturating_add(Millis::HOUR);
/// The longest comment in the form. Its UTF-8 stays within the limit of a text.
const COMMENT_CHARS_MAX: u32 = 1000;

const STYLE: &str = "
body{margin:0;padding:24px 12px;background:#f3f4f4;color:#18211f;font:16px/1.5 system-ui,sans-serif}
main{max-width:30rem;margin:auto;padding:28px;background:#fff;border-radius:8px;\
border-top:4px solid var(--brand)}
h1{margin:8px 0 16px;font-size:1.25rem}
p{margin:0}
.scale{display:flex;justify-content:space-between}
.scale label{display:grid;justify-items:center;flex:1;padding:8px 0;cursor:pointer}
.scale input{width:20px;height:20px;margin:0;accent-color:var(--brand)}
.ends{display:flex;justify-content:space-between;margin-bottom:16px;font-size:13px;color:#5c6663}
textarea{display:block;box-sizing:border-box;width:100%;margin:4px 0 16px;padding:8px;font:inherit}
button{padding:12px 24px;border:0;border-radius:8px;background:var(--brand);color:var(--label);\
font:inherit;font-weight:600;cursor:pointer}";

/// Returns the path and query that open a chat's survey, or `None` if it takes no answer.
pub(super) fn sign_survey_link(state: &State, chat: &Chat, now: UtcTime) -> Option<String> {
    let ended = chat.closed.unwrap_or(now);
    let until = ended + SURVEY_OPEN_MS;
    if chat.asked_survey().is_none() || chat.quality.score.is_some() || until <= now {
        return None;
    }

    let claim = (chat.id.as_str(), LinkRecipient::from_chat(chat).0);
    let token = sign_visitor_value(TOKEN_PREFIX, &claim, state, until)?;
    Some(format!("{SURVEY_PATH}?token={token}"))
}

/// Returns the chat and the recipient of a link, or `None` if it is forged, revoked or expired.
pub(crate) fn verify_survey_link(
    state: &State,
    query: &str,
    now: UtcTime,
) -> Option<(ChatId, LinkRecipient)> {
    let token = find_link_token(query)?;
    let claim = verify_visitor_value(TOKEN_PREFIX, token, state, now, LIFETIME_MS_MAX);
    let (chat, recipient): (String, Option<String>) = claim.or_else(|| {
        let chat = verify_visitor_value(TOKEN_PREFIX, token, state, now, LIFETIME_MS_MAX)?;
        Some((chat, None))
    })?;
    Some((chat.into(), LinkRecipient(recipient)))
}

/// Returns the question of a survey.
pub(super) fn format_question(words: &Words, kind: SurveyKind) -> String {
    words.format(text_key(kind), &[])
}

fn text_key(kind: SurveyKind) -> &'static str {
    match kind {
        SurveyKind::Csat => "survey_csat",
        SurveyKind::Nps => "survey_nps",
        SurveyKind::Ces => "survey_ces",
    }
}

/// Renders the form, or the thanks if the survey has its answer.
///
/// The page shows nothing of the chat, because emails get forwarded.
pub(crate) fn render_survey_page(state: &State, chat: &Chat, kind: SurveyKind) -> String {
    let words = choose_words(state, chat);
    let brand = find_brand(state, chat, "");

    let content = if chat.quality.score.is_some() {
        html! { h1 { (words.format("survey_thanks", &[])) } }
    } else {
        render_form(&words, kind)
    };
    render_document(&words, &brand.team, &brand.color, &content)
}

/// Renders the page of a link that takes no answer, in the first of `languages` that has texts.
pub(crate) fn render_expired_page(state: &State, languages: &[&str]) -> String {
    let words = Words::choose(languages, &[]);
    let content = html! { h1 { (words.format("survey_expired", &[])) } };

    render_document(&words, &state.workspace().name, DEFAULT_COLOR, &content)
}

fn render_form(words: &Words, kind: SurveyKind) -> Html {
    let key = text_key(kind);
    html! {
        form method="post" {
            h1 id="question" { (format_question(words, kind)) }
            div class="scale" role="radiogroup" aria-labelledby="question" aria-describedby="ends" {
                @for score in kind.scale() {
                    label { input type="radio" name="score" value=(score) required; (score) }
                }
            }
            p id="ends" class="ends" {
                span { (words.format(&format!("{key}_low"), &[])) }
                span { (words.format(&format!("{key}_high"), &[])) }
            }
            label {
                (words.format("survey_comment", &[]))
                textarea name="comment" dir="auto" rows="3" maxlength=(COMMENT_CHARS_MAX) {}
            }
            button { (words.format("survey_submit", &[])) }
        }
    }
}

fn render_document(words: &Words, team: &str, color: &str, content: &Html) -> String {
    let direction = words.direction();

    let page = html! {
        (DOCTYPE)
        html lang=(words.language()) dir=(direction) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (team) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body style={ "--brand:" (color) ";--label:" (choose_label_color(color)) } {
                main { p { bdi { (team) } } (content) }
            }
        }
    };
    page.into_string()
}
