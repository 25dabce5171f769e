//! The JSON form of the public API, shared by the node's HTTP API and the command line.
//!
//! Every message of `livechat.v1` implements [`Serialize`] in this form.

use std::borrow::Borrow;

use prost_reflect::{DynamicMessage, SerializeOptions};
use serde::{Serialize, Serializer};

/// Protobuf's standard mapping: camelCase keys, enums by name, 64-bit integers as strings, and no
/// fields with default values.
const OPTIONS: SerializeOptions = SerializeOptions::new();

/// Serializes a [`DynamicMessage`], or a reference to one, in the API's JSON form.
#[derive(Debug)]
pub struct JsonMessage<M>(pub M);

impl<M: Borrow<DynamicMessage>> Serialize for JsonMessage<M> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.borrow().serialize_with_options(serializer, &OPTIONS)
    }
}

macro_rules! impl_serialize {
    ($($name:ident)*) => {$(
        impl Serialize for crate::livechat::v1::$name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let message = meridian_schema::reflect_message(stringify!($name), self);
                JsonMessage(message).serialize(serializer)
            }
        }
    )*};
}

// Calls `impl_serialize!` with the name of every public message.
include!(concat!(env!("OUT_DIR"), "/serialize.rs"));
