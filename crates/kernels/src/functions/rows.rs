//! Functions with fixed types that are written for one row. The result is NULL if any argument is.

use super::call::{Call, Typed};
use crate::{Result, types};
use arrow::array::{ArrayRef, BinaryArray, BooleanArray, Float64Array, Int32Array, Int64Array, StringArray};
use arrow::datatypes::DataType;
use std::fmt;

pub(super) type Text = StringArray;
pub(super) type Bytes = BinaryArray;
pub(super) type Int = Int32Array;
/// As a parameter, it takes any integer.
pub(super) type Long = Int64Array;
/// As a parameter, it takes any number.
pub(super) type Double = Float64Array;
pub(super) type Bool = BooleanArray;

/// An array with one type.
pub(super) trait Column {
    const TYPE: DataType;
}

macro_rules! columns {
    ($($array:ty: $data_type:ident),*) => {
        $(impl Column for $array {
            const TYPE: DataType = DataType::$data_type;
        })*
    };
}

columns!(Text: Utf8, Bytes: Binary, Int: Int32, Long: Int64, Double: Float64, Bool: Boolean);

/// Evaluates an expression that returns an `Option` for each row of some arrays.
macro_rules! each_row {
    ($arrays:expr, ($($name:ident: $array:ty),+) -> $result:ty, $body:expr) => {{
        let arrays: &[arrow::array::ArrayRef] = $arrays;
        let mut each = arrays.iter();
        $(let $name = each.next().and_then(|array| array.as_any().downcast_ref::<$array>()).expect("arguments are cast");)+
        let row = |row: usize| {
            $(let $name = arrow::array::Array::is_valid($name, row).then(|| $name.value(row))?;)+
            $body
        };
        std::sync::Arc::new((0..arrays[0].len()).map(row).collect::<$result>()) as arrow::array::ArrayRef
    }};
}

/// An [`Overload`] for each line of the form `"NAME,ALIAS" (parameters) -> Result: expression;`.
macro_rules! overloads {
    ($($names:literal ($($name:ident: $array:ty),+) -> $result:ty: $body:expr;)*) => {
        &[$($crate::functions::rows::Overload {
            names: $names,
            parameters: &[$(<$array as $crate::functions::rows::Column>::TYPE),+],
            result: <$result as $crate::functions::rows::Column>::TYPE,
            kernel: |arrays| $crate::functions::rows::each_row!(arrays, ($($name: $array),+) -> $result, $body),
        }),*]
    };
}

pub(super) use {each_row, overloads};

pub(super) struct Overload {
    /// Separated by commas.
    pub(super) names: &'static str,
    pub(super) parameters: &'static [DataType],
    pub(super) result: DataType,
    pub(super) kernel: fn(&[ArrayRef]) -> ArrayRef,
}

impl Overload {
    pub(super) fn takes(&self, arguments: &[Typed]) -> bool {
        let takes = |(parameter, argument): (&DataType, &Typed)| {
            argument.is(parameter)
                || (parameter.is_integer() && argument.data_type.is_integer())
                || (parameter.is_floating() && argument.data_type.is_numeric())
        };
        self.parameters.len() == arguments.len() && self.parameters.iter().zip(arguments).all(takes)
    }

    pub(super) fn apply(&self, name: &str, arguments: Vec<Typed>) -> Result<Typed> {
        let arguments =
            arguments.into_iter().zip(self.parameters).map(|(argument, parameter)| argument.to(parameter));
        let kernel = self.kernel;
        let call = Call::new(name, self.result.clone(), move |arrays| Ok(kernel(arrays)));
        call.infallible().apply(arguments.collect::<Result<Vec<_>>>()?)
    }
}

impl fmt::Display for Overload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({})", self.parameters.iter().map(types::name).collect::<Vec<_>>().join(", "))
    }
}
