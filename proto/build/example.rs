//! An extension of the released protocol, with which the crate's tests check the generated code.

use protox::prost_reflect::prost_types::field_descriptor_proto::Type;
use protox::prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorSet};

/// Adds `string example = 1000` to `Attempt`, which messages and services of two packages contain.
pub(crate) fn extended(mut files: FileDescriptorSet) -> FileDescriptorSet {
    let messages = files.file.iter_mut().flat_map(|file| &mut file.message_type);
    for message in messages.filter(|message| message.name() == "Attempt") {
        message.field.push(FieldDescriptorProto {
            name: Some("example".to_owned()),
            number: Some(1000),
            r#type: Some(Type::String.into()),
            ..FieldDescriptorProto::default()
        });
    }
    files
}
