//! Checks the rules that span several fields, which options in the protos cannot express.

use meridian_proto::livechat::v1::{Agent, Queue};
use meridian_proto::time::ToMillis as _;
use meridian_schema::{Setting, ValueFormat, format_duration};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, ReflectMessage as _};

use super::hours;
use super::reader::{FieldReader, YamlObject};
use super::references::References;

/// Converts a dynamic message to the type that was generated from its descriptor.
pub fn to_typed<T: Message + Default>(message: &DynamicMessage) -> T {
    message
        .transcode_to()
        .expect("a message matches its descriptor")
}

/// Returns true if a required field may be omitted in this object: UTC spans need no zone.
pub fn is_waived(setting: &Setting, object: &YamlObject<'_>) -> bool {
    setting.format == ValueFormat::TimeZone && object.field("spans").node.is_some()
}

/// Checks an object whose fields are each valid, so that its lists match the file entry by entry.
pub fn check_object(
    reader: &mut FieldReader,
    refs: &mut References,
    object: &YamlObject<'_>,
    message: &DynamicMessage,
) {
    match message.descriptor().name() {
        "Schedule" => hours::check_hours(reader, object, &to_typed(message)),
        "Agent" => check_ramp_order(reader, object, &to_typed(message)),
        "Queue" => {
            let queue: Queue = to_typed(message);
            check_step_order(reader, object, &queue);
            for (rule, entry) in queue
                .overflow
                .iter()
                .zip(object.field("overflow").entries())
            {
                refs.add_overflow(&queue.id, &rule.queue, &entry.child("queue"));
            }
        }
        _ => {}
    }
}

fn check_step_order(reader: &mut FieldReader, object: &YamlObject<'_>, queue: &Queue) {
    let mut previous = None;
    for (step, entry) in queue.steps.iter().zip(object.field("steps").entries()) {
        let after = u32::try_from(step.after.to_millis()).unwrap_or(u32::MAX);
        let problem = match previous.replace(after) {
            None if after != 0 => "the first step must hold from the start; give 0s".into(),
            Some(last) if after <= last => {
                let last = format_duration(last);
                format!("step times must increase; give more than {last}")
            }
            _ => continue,
        };
        reader.report_problem(&entry.child("after"), problem);
    }
}

fn check_ramp_order(reader: &mut FieldReader, object: &YamlObject<'_>, agent: &Agent) {
    let entries = object.field("ramp_up").entries();
    for (pair, entry) in agent.ramp_up.windows(2).zip(entries.iter().skip(1)) {
        if pair[1].ends_at.to_millis() <= pair[0].ends_at.to_millis() {
            let problem = "does not come after the one before; order them by time";
            reader.report_problem(&entry.child("ends_at"), problem);
        }
    }
}
