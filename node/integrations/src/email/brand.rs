//! Finds the look and the words of a chat's emails in the configuration.

use meridian_core::model::Widget;
use meridian_core::state::{Chat, State};

use super::letter::Brand;
use super::words::{CustomText, Words};

/// The colour of a widget that names none.
pub(super) const DEFAULT_COLOR: &str = "#0a6174";

/// Returns the chat's widget. A chat from the API takes the first widget of its queue.
fn find_widget<'a>(state: &'a State, chat: &Chat) -> Option<&'a Widget> {
    let widgets = &state.workspace().widgets;
    let own = widgets
        .iter()
        .find(|widget| Some(&widget.id) == chat.visit.widget.as_ref());
    own.or_else(|| {
        widgets
            .iter()
            .find(|widget| widget.queues.contains(&chat.queue))
    })
}

pub(super) fn find_brand(state: &State, chat: &Chat) -> Brand {
    let widget = find_widget(state, chat);
    let title = widget
        .map(|widget| &widget.title)
        // A title such as "Chat with us" means nothing to a customer who wrote an email.
        .filter(|title| !title.is_empty() && !chat.is_by_email());
    let color = widget
        .map(|widget| widget.color.as_str())
        .filter(|color| !color.is_empty());
    let logo = widget.map(|widget| &widget.logo);

    Brand {
        team: title.unwrap_or(&state.workspace().name).clone(),
        color: color.unwrap_or(DEFAULT_COLOR).to_owned(),
        logo: logo.filter(|url| url.starts_with("https:")).cloned(),
    }
}

/// Returns the words in the visitor's first language, or else in the one that the chat is served
/// in, or else in another of the visitor's.
pub(crate) fn choose_words(state: &State, chat: &Chat) -> Words {
    let mut tags: Vec<_> = chat
        .languages
        .iter()
        .map(|wanted| wanted.language.as_str())
        .collect();
    let served = chat
        .language
        .served
        .as_ref()
        .map_or("", |served| served.as_str());
    tags.insert(tags.len().min(1), served);

    let texts = find_widget(state, chat)
        .into_iter()
        .flat_map(|widget| &widget.texts);
    let texts = texts.map(|text| CustomText {
        language: &text.language,
        key: &text.key,
        text: &text.text,
    });
    Words::choose(&tags, &texts.collect::<Vec<_>>())
}
