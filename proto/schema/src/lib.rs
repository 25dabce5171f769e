//! Reads the names, formats, defaults and bounds of settings from the protos.
//!
//! See docs/internals/settings.md.

pub mod codegen;
mod file_value;
mod setting;

pub use file_value::{FileFormatter, FileValue, format_duration};
pub use setting::{
    FILE_DESCRIPTOR_SET, Setting, ValueFormat, describe_choices, descriptor_pool, find_message,
    list_choices, list_settings, proto_comment, reflect_message,
};
