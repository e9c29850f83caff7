//! JSON numbers, and the text that Java prints for them.

/// A number that keeps its text, so no digit is lost. The text follows JSON's grammar.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonNumber(pub(super) Box<str>);

impl JsonNumber {
    /// The number as it was written.
    pub fn text(&self) -> &str {
        &self.0
    }

    /// True if the text has neither a fraction nor an exponent.
    pub fn is_integer_literal(&self) -> bool {
        !self.0.contains(['.', 'e', 'E'])
    }

    /// The value of an integer literal that fits 64 bits.
    pub fn as_i64(&self) -> Option<i64> {
        self.0.parse().ok()
    }

    /// The nearest double. It is infinite if the number is too large.
    pub fn as_f64(&self) -> f64 {
        self.0.parse().unwrap_or(f64::NAN)
    }

    /// The number as Jackson prints it after reading fractions as doubles: `1e3` is `1000.0`.
    /// A number beyond the range of a double stays as it is.
    pub fn to_java_double(&self) -> Self {
        if self.is_integer_literal() {
            return self.without_negative_zero();
        }
        let value = self.as_f64();
        if value.is_finite() { Self(java_double_text(value).into()) } else { self.clone() }
    }

    /// The number as Jackson prints it after reading fractions as exact decimals: `1e3` is `1E+3`.
    pub fn to_java_big_decimal(&self) -> Self {
        if self.is_integer_literal() {
            return self.without_negative_zero();
        }
        let (mantissa, exponent) = self.0.split_once(['e', 'E']).unwrap_or((&self.0, "0"));
        let Ok(exponent) = exponent.parse::<i32>() else { return self.clone() };
        let unsigned = mantissa.trim_start_matches('-');
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all_digits = format!("{whole}{fraction}");
        let significant = all_digits.trim_start_matches('0');
        let sign = if mantissa.starts_with('-') && !significant.is_empty() { "-" } else { "" };
        let digits = if significant.is_empty() { "0" } else { significant };
        let scale = fraction.len() as i64 - i64::from(exponent);
        let magnitude = digits.len() as i64 - 1 - scale;
        let text = if scale == 0 {
            digits.to_owned()
        } else if scale > 0 && magnitude >= -6 {
            plain_decimal(digits, magnitude)
        } else {
            let (first, rest) = digits.split_at(1);
            let point = if rest.is_empty() { "" } else { "." };
            format!("{first}{point}{rest}E{magnitude:+}")
        };
        Self(format!("{sign}{text}").into())
    }

    fn without_negative_zero(&self) -> Self {
        if &*self.0 == "-0" { Self::from(0) } else { self.clone() }
    }
}

impl From<i64> for JsonNumber {
    fn from(value: i64) -> Self {
        Self(value.to_string().into())
    }
}

/// The text of Java's `Double.toString` or `Float.toString`, for an `f64` or an `f32`.
pub fn java_double_text(value: impl std::fmt::LowerExp) -> String {
    let scientific = format!("{value:e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else {
        return scientific.replace("inf", "Infinity");
    };
    let magnitude: i64 = exponent.parse().unwrap_or(0);
    if (-3..7).contains(&magnitude) {
        let sign = if mantissa.starts_with('-') { "-" } else { "" };
        return format!("{sign}{}", plain_decimal(&mantissa.replace(['-', '.'], ""), magnitude));
    }
    // Java prints two digits at least, and chooses the nearest pair.
    if mantissa.contains('.') { scientific } else { format!("{value:.1e}") }.replace('e', "E")
}

/// Places the decimal point in `digits`, whose first digit has the weight `10^magnitude`.
fn plain_decimal(digits: &str, magnitude: i64) -> String {
    let Ok(whole_digits) = usize::try_from(magnitude).map(|magnitude| magnitude + 1) else {
        return format!("0.{}{digits}", "0".repeat(magnitude.unsigned_abs() as usize - 1));
    };
    match digits.split_at_checked(whole_digits) {
        Some((whole, fraction)) if !fraction.is_empty() => format!("{whole}.{fraction}"),
        _ => format!("{digits:0<whole_digits$}.0"),
    }
}
