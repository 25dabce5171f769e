//! Chat topics with their queues, required skills and first messages.

/// Queue for topics that need no specialist.
pub const GENERAL: &str = "general";
/// Queue for invoices, payments and refunds.
pub const BILLING: &str = "billing";
/// Queue for faults and setup.
pub const TECHNICAL: &str = "technical";

/// A kind of chat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The visitor's concern in English; written by hand.
    pub text: &'static str,
    /// Target queue.
    pub queue: &'static str,
    /// Required skill and level, if any.
    pub skill: Option<(&'static str, u32)>,
    /// Percentage of all chats.
    pub percent: u32,
}

/// A topic in a queue that may be an organisation's own.
#[derive(Clone, Debug)]
pub(crate) struct QueuedTopic {
    pub text: &'static str,
    pub queue: String,
    pub skill: Option<(&'static str, u32)>,
    pub weight: f64,
}

impl From<&Topic> for QueuedTopic {
    fn from(topic: &Topic) -> Self {
        Self {
            text: topic.text,
            queue: topic.queue.to_owned(),
            skill: topic.skill,
            weight: topic.percent.into(),
        }
    }
}

const fn topic(
    percent: u32,
    queue: &'static str,
    skill: Option<(&'static str, u32)>,
    text: &'static str,
) -> Topic {
    Topic {
        text,
        queue,
        skill,
        percent,
    }
}

/// All topics. The percentages sum to 100. We assume that the general queue gets half and two
/// specialist queues share the rest.
pub const TOPICS: [Topic; 12] = [
    topic(16, GENERAL, None, "Where is my order?"),
    topic(12, GENERAL, None, "I have a question before I buy"),
    topic(10, GENERAL, None, "I want to change my address"),
    topic(7, GENERAL, None, "How do I cancel?"),
    topic(5, GENERAL, None, "I would like to give feedback"),
    topic(
        10,
        BILLING,
        Some(("billing", 2)),
        "I do not understand my invoice",
    ),
    topic(8, BILLING, Some(("billing", 4)), "My payment failed"),
    topic(7, BILLING, Some(("refunds", 3)), "I want my money back"),
    topic(10, TECHNICAL, Some(("technical", 2)), "I cannot log in"),
    topic(
        7,
        TECHNICAL,
        Some(("technical", 4)),
        "The app shows an error",
    ),
    topic(
        5,
        TECHNICAL,
        Some(("network", 3)),
        "The connection keeps breaking",
    ),
    topic(
        3,
        TECHNICAL,
        Some(("technical", 8)),
        "I lost data after the update",
    ),
];

/// The skills of a queue's specialists, in the order they are learned.
pub const SKILLS: [(&str, [&str; 2]); 2] = [
    (BILLING, ["billing", "refunds"]),
    (TECHNICAL, ["technical", "network"]),
];
