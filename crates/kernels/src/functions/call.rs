//! Typed expressions, and kernels as functions that DataFusion evaluates.

use super::cast::cast;
use crate::{Error, Result, types};
use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use datafusion_common::ScalarValue;
use datafusion_common::tree_node::TreeNode as _;
use datafusion_expr::expr::ScalarFunction;
use datafusion_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature, Volatility,
    lit,
};
use std::any::Any;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock};

/// An expression with its type.
#[derive(Clone, Debug)]
pub struct Typed {
    /// The expression.
    pub expr: Expr,
    /// The type of its values.
    pub data_type: DataType,
}

impl Typed {
    pub(super) fn literal(value: ScalarValue) -> Self {
        Self { data_type: value.data_type(), expr: lit(value) }
    }

    pub(super) const fn boolean(expr: Expr) -> Self {
        Self { expr, data_type: DataType::Boolean }
    }

    /// Whether it has this type, or is NULL.
    pub(super) fn is(&self, data_type: &DataType) -> bool {
        self.data_type == *data_type || self.data_type.is_null()
    }

    pub(super) fn to(self, data_type: &DataType) -> Result<Self> {
        Ok(Self { expr: cast(self.expr, &self.data_type, data_type)?, data_type: data_type.clone() })
    }

    pub(super) fn as_literal(&self) -> Option<&ScalarValue> {
        self.expr.as_literal()
    }

    /// The text of an argument that has to be a literal, such as a pattern.
    pub(super) fn literal_text(&self, what: &str) -> Result<&str> {
        let text = self.as_literal().and_then(|value| value.try_as_str().flatten());
        text.ok_or_else(|| Error::new(format!("the {what} has to be a literal in single quotes")))
    }

    /// The value of an argument that has to be a literal INT.
    pub(super) fn literal_int(&self, what: &str) -> Result<i32> {
        let Some(ScalarValue::Int32(Some(number))) = self.as_literal() else {
            return Err(Error::new(format!("the {what} has to be a literal integer")));
        };
        Ok(*number)
    }

    pub(super) fn can_fail(&self) -> bool {
        can_fail(&self.expr)
    }
}

/// Whether evaluating an expression can fail for a row.
pub fn can_fail(expression: &Expr) -> bool {
    let can_fail = |expr: &Expr| {
        let Expr::ScalarFunction(call) = expr else { return Ok(false) };
        Ok((&**call.func.inner() as &dyn Any).downcast_ref::<Call>().is_none_or(|call| call.can_fail))
    };
    expression.exists(can_fail).unwrap_or(true)
}

/// The arguments of an expression that calls the kernel with this name.
pub fn arguments_of<'a>(expression: &'a Expr, name: &str) -> Option<&'a [Expr]> {
    let Expr::ScalarFunction(call) = expression else { return None };
    (call.name() == name).then_some(&call.args)
}

/// A condition that only tells the planner something.
pub fn marker(name: &str, arguments: Vec<Expr>) -> Expr {
    Call::new(name, DataType::Boolean, |_| Err(Error::new("a marker was evaluated"))).expr(arguments)
}

/// Casts all to their common type. `None` if they have none.
pub(super) fn unify(all: Vec<Typed>) -> Result<Option<Vec<Typed>>> {
    let common = all.iter().try_fold(DataType::Null, |common, one| types::common(&common, &one.data_type));
    common.map(|common| all.into_iter().map(|one| one.to(&common)).collect()).transpose()
}

type Kernel = Box<dyn Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync>;

/// A kernel for certain types. Its name tells it from all others that could have the same arguments.
pub(super) struct Call {
    name: String,
    result: Result<DataType>,
    can_fail: bool,
    kernel: Kernel,
}

impl Call {
    /// The kernel gets arrays of equal length.
    pub(super) fn new(
        name: impl Into<String>,
        result: DataType,
        kernel: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
    ) -> Self {
        Self {
            name: name.into(),
            result: Ok(result),
            can_fail: true,
            kernel: Box::new(move |arrays| kernel(arrays).map(with_one_nan)),
        }
    }

    /// `AND` and `OR` may evaluate it for rows that do not need it.
    pub(super) fn infallible(self) -> Self {
        Self { can_fail: false, ..self }
    }

    /// A call with only literals becomes a literal. If that fails, the error waits for a row that needs the value.
    pub(super) fn apply(self, arguments: impl IntoIterator<Item = Typed>) -> Result<Typed> {
        let (data_type, arguments) = (self.result.clone()?, arguments.into_iter().collect::<Vec<_>>());
        let literals: Option<Vec<_>> =
            arguments.iter().map(|one| one.as_literal()?.to_array().ok()).collect();
        if let Some(Ok(value)) = literals.map(|literals| (self.kernel)(&literals)) {
            return Ok(Typed::literal(ScalarValue::try_from_array(&value, 0)?));
        }
        Ok(Typed { expr: self.expr(arguments.into_iter().map(|one| one.expr).collect()), data_type })
    }

    pub(super) fn expr(self, arguments: Vec<Expr>) -> Expr {
        Expr::ScalarFunction(ScalarFunction::new_udf(Arc::new(self.into()), arguments))
    }

    fn failing(name: &str, error: Error) -> Self {
        Self {
            name: name.to_owned(),
            result: Err(error.clone()),
            can_fail: true,
            kernel: Box::new(move |_| Err(error.clone())),
        }
    }
}

/// Processors set the sign bit of some NaNs, and Arrow would sort those first and group them apart.
fn with_one_nan(array: ArrayRef) -> ArrayRef {
    if let Some(doubles) = array.as_primitive_opt::<Float64Type>() {
        Arc::new(doubles.unary::<_, Float64Type>(|x| if x.is_nan() { f64::NAN } else { x }))
    } else if let Some(floats) = array.as_primitive_opt::<Float32Type>() {
        Arc::new(floats.unary::<_, Float32Type>(|x| if x.is_nan() { f32::NAN } else { x }))
    } else {
        array
    }
}

/// A function that only has a name, because each call of it is replaced.
pub fn placeholder(name: &str) -> Arc<ScalarUDF> {
    Arc::new(Call::failing(name, Error::new(format!("the call site {name} was not planned"))).into())
}

impl ScalarUDFImpl for Call {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        static ANY: LazyLock<Signature> = LazyLock::new(|| {
            Signature::one_of(vec![TypeSignature::Nullary, TypeSignature::VariadicAny], Volatility::Immutable)
        });
        &ANY
    }

    fn return_type(&self, _: &[DataType]) -> datafusion_common::Result<DataType> {
        Ok(self.result.clone()?)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> datafusion_common::Result<ColumnarValue> {
        if call.number_rows == 0 {
            return Ok(ColumnarValue::Array(arrow::array::new_empty_array(call.return_type())));
        }
        let arrays = call.args.into_iter().map(|value| value.into_array(call.number_rows));
        Ok(ColumnarValue::Array((self.kernel)(&arrays.collect::<Result<Vec<_>, _>>()?)?))
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for Call {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, &self.result) == (&other.name, &other.result)
    }
}

impl Eq for Call {}

impl Hash for Call {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
