//! Schemas as `FileDescriptorProto`, which clients in Python and .NET send and want back. A descriptor is a Protobuf
//! message like any other, so that it is read and written by way of JSON, with the built-in schema of descriptors.

mod read;
mod write;

pub(super) use read::read;
pub(super) use write::write;

/// The scalar types as schemas and descriptors call them.
const SCALARS: &[(&str, &str)] = &[
    ("double", "TYPE_DOUBLE"),
    ("float", "TYPE_FLOAT"),
    ("int64", "TYPE_INT64"),
    ("uint64", "TYPE_UINT64"),
    ("int32", "TYPE_INT32"),
    ("fixed64", "TYPE_FIXED64"),
    ("fixed32", "TYPE_FIXED32"),
    ("bool", "TYPE_BOOL"),
    ("string", "TYPE_STRING"),
    ("bytes", "TYPE_BYTES"),
    ("uint32", "TYPE_UINT32"),
    ("sfixed32", "TYPE_SFIXED32"),
    ("sfixed64", "TYPE_SFIXED64"),
    ("sint32", "TYPE_SINT32"),
    ("sint64", "TYPE_SINT64"),
];
