//! Encodes a conflict as the name of its variant and the texts of its fields.
//!
//! A reply reaches only nodes of the same build, because the leader rejects commands of other
//! rules. A cached rejection may outlive its build, but stays a rejection even if its name is no
//! longer known. Names may thus change.

use meridian_core::ids::{AgentId, ChatId, QueueId};
use meridian_core::model::conflict::Conflict;
use meridian_proto::log::v1::reject::NamedConflict;

/// The type of a conflict's field. `parse_field` reverses its `to_string`.
trait ConflictField: Sized {
    fn parse_field(text: String) -> Option<Self>;
}

macro_rules! parse_fields {
    ($text:ident => $parse:expr, for $($field:ty),*) => {$(
        impl ConflictField for $field {
            fn parse_field($text: String) -> Option<Self> {
                $parse
            }
        }
    )*};
}

parse_fields!(text => text.parse().ok(), for u32, u64, String);
parse_fields!(text => Some(text.into()), for AgentId, ChatId, QueueId);

/// Derives both directions from one list. A variant or field that is left out does not compile.
macro_rules! convert_conflicts {
    ($($variant:ident { $($field:ident),* },)*) => {
        pub(super) fn write_conflict(conflict: &Conflict) -> NamedConflict {
            match conflict {
                $(Conflict::$variant { $($field),* } => NamedConflict {
                    name: stringify!($variant).to_owned(),
                    fields: vec![$($field.to_string()),*],
                },)*
            }
        }

        /// Returns `None` for an unknown name, or a missing or malformed field.
        pub(super) fn read_conflict(conflict: NamedConflict) -> Option<Conflict> {
            let mut fields = conflict.fields.into_iter();
            match conflict.name.as_str() {
                $(stringify!($variant) => Some(Conflict::$variant {
                    $($field: ConflictField::parse_field(fields.next()?)?),*
                }),)*
                _ => None,
            }
        }
    };
}

convert_conflicts! {
    RequestErased {},
    RequestIdReused {},
    RequestRefused {},
    RequestRejectedBefore {},
    ForeignChat {},
    NotSupervisor {},
    ContactChanged {},
    ChatExists { chat },
    ReferenceInUse {},
    HelpdeskDecides {},
    NotActive { chat, agent },
    NotInWrapUp { chat, agent },
    NotBrowsersChat { chat },
    ChatInState { chat },
    ClosedAlready { chat },
    NotWaiting { chat },
    LanguageAfterEnd { chat },
    TagsByOtherAgent { chat, agent },
    TurnOpen { chat },
    NoReplyOwed { chat },
    UnseenMessage { chat },
    PostponedAlready { chat },
    NotPending { chat, agent },
    ResumeNeedsPerson { chat },
    NoFreeSlot { agent, chat },
    OutsideOwnQueues { agent, chat },
    OutsideScope { chat },
    LacksRequiredSkill { agent, skill, level },
    NotFreeToTake { chat },
    EscalatedByOtherAgent { chat, agent },
    NotEscalated { chat },
    OfferOver { assignment, chat, agent },
    TargetUnavailable { agent },
    TransferNeedsPerson { chat, agent },
    MoveAfterEnd { chat },
    SupervisionAfterEnd { chat },
    HandoverPending { chat },
    QueueClosed {},
    BotCannotAssist { agent },
    AssistsAlready { agent, chat },
    BelowMinStaff { queue, min_staff },
    BackendReplaced { team },
    BackendNotSubscribed { team },
    BotIsCalled { agent },
    AgentNotCalled { agent },
    TurnOver { turn, chat },
    BlockByOtherAgent { chat, agent },
    BlockedAlready { chat },
    FollowUpNotByStaff {},
    VisitorHasOpenChat {},
    TranslatedAlready { number, chat },
    RemovedMeanwhile { chat },
    NoReplyYet { chat },
    NoEmailAddress { chat },
    NoValidCode { chat, guesses_max },
    DeliveriesPaused {},
    RatedAlready { chat },
    NoSurvey { chat },
    NothingToRate { chat },
    RatingBeforeEnd { chat },
    SurveyOver { chat },
    NoLowRating { chat },
    ReviewBeforeClose { chat },
    ReviewedAlready { reviewer, agent, chat },
    StaleVersion { current, given },
    HistoryExists {},
    ApiKeyExists { name },
    LinkNeedsOperator { name },
    LinkExpired {},
    LinkUndeliverable { name },
    LinkSentAlready { name },
}
