//! Finds the declarations that differ from those of the released Rust types.

use std::collections::{BTreeMap, BTreeSet};

use protox::prost::Message as _;
use protox::prost_reflect::prost_types::{DescriptorProto, FileDescriptorSet};

/// A message, enum or service at the top level of a package.
#[derive(PartialEq)]
struct Declaration {
    descriptor: Vec<u8>,
    /// The full names of the types that the declaration refers to.
    references: Vec<String>,
}

/// Returns the full names of the declarations that are unchanged, and refer only to unchanged types.
pub(crate) fn unchanged(
    released: &FileDescriptorSet,
    current: &FileDescriptorSet,
) -> BTreeSet<String> {
    let released = declarations(released);
    let mut kept = declarations(current);
    kept.retain(|name, declaration| released.get(name) == Some(declaration));
    loop {
        let names: BTreeSet<String> = kept.keys().cloned().collect();
        kept.retain(|_, declaration| {
            declaration.references.iter().all(|reference| is_within(reference, &names))
        });
        if kept.len() == names.len() {
            return names;
        }
    }
}

/// Returns whether a type is one of `names`, or is nested in one.
fn is_within(name: &str, names: &BTreeSet<String>) -> bool {
    names.contains(name) || name.rsplit_once('.').is_some_and(|(outer, _)| is_within(outer, names))
}

fn declarations(files: &FileDescriptorSet) -> BTreeMap<String, Declaration> {
    let mut found = BTreeMap::new();
    for file in &files.file {
        let mut add = |name: &str, descriptor, references| {
            found.insert(
                format!(".{}.{name}", file.package()),
                Declaration { descriptor, references },
            );
        };
        for message in &file.message_type {
            add(message.name(), message.encode_to_vec(), field_types(message));
        }
        for enumeration in &file.enum_type {
            add(enumeration.name(), enumeration.encode_to_vec(), Vec::new());
        }
        for service in &file.service {
            let methods = service.method.iter();
            let types = methods.flat_map(|method| [method.input_type(), method.output_type()]);
            add(service.name(), service.encode_to_vec(), types.map(str::to_owned).collect());
        }
    }
    found
}

fn field_types(message: &DescriptorProto) -> Vec<String> {
    let own = message.field.iter().filter_map(|field| field.type_name.clone());
    own.chain(message.nested_type.iter().flat_map(field_types)).collect()
}
