//! Renders the page of the mailbox.

use std::collections::VecDeque;

use maud::html;

use super::TrialEmail;

const PAGE: &str = include_str!("page.html");

pub(super) fn render_page(emails: &VecDeque<TrialEmail>) -> String {
    let list = html! {
        @for email in emails {
            article id=(email.id) {
                h2 dir="auto" { (email.subject) }
                p { "From " (email.from) " to " (email.to) }
                iframe title=(email.subject) srcdoc={ (email.html) "<base target=_blank>" }
                    sandbox="allow-popups allow-popups-to-escape-sandbox" {}
                @if email.reply_to.is_some() {
                    form {
                        input type="hidden" name="id" value=(email.id);
                        textarea name="text" aria-label="Your reply" placeholder="Your reply"
                            dir="auto" required {}
                        button { "Reply" }
                        output {}
                    }
                }
            }
        }
    };
    PAGE.replace("{{emails}}", &list.into_string())
}
