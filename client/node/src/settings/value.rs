//! The types that a setting can hold, and their text forms.

use std::time::Duration;

use unum_proto::model::config::{parse_boolean, parse_duration};
use unum_sdk::config::ConfigType;

/// A type that [`Setting::new`](crate::Setting::new) accepts. It cannot be implemented outside this crate.
///
/// | Type | `cluster_config.type` |
/// |---|---|
/// | `bool` | `boolean` |
/// | Integers of up to 64 bits | `integer` |
/// | `f32`, `f64` | `number` |
/// | `String` | `text` |
/// | `Duration`, in whole microseconds | `duration` |
pub trait SettingValue: sealed::Text + Send + Sync + 'static {}

mod sealed {
    use super::ConfigType;

    pub trait Text: Sized {
        const TYPE: ConfigType;

        /// Fails with a remedy, which does not repeat the text.
        fn from_text(text: &str) -> Result<Self, String>;

        fn to_text(&self) -> String;
    }
}

impl SettingValue for bool {}

impl sealed::Text for bool {
    const TYPE: ConfigType = ConfigType::Boolean;

    fn from_text(text: &str) -> Result<Self, String> {
        parse_boolean(text).ok_or_else(|| "use true or false".to_owned())
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

impl SettingValue for String {}

impl sealed::Text for String {
    const TYPE: ConfigType = ConfigType::Text;

    fn from_text(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }

    fn to_text(&self) -> String {
        self.clone()
    }
}

macro_rules! integers {
    ($($rust:ty),*) => {$(
        impl SettingValue for $rust {}

        impl sealed::Text for $rust {
            const TYPE: ConfigType = ConfigType::Integer;

            fn from_text(text: &str) -> Result<Self, String> {
                text.parse::<Self>().map_err(|_| format!("use an integer from {} to {}", Self::MIN, Self::MAX))
            }

            fn to_text(&self) -> String {
                self.to_string()
            }
        }
    )*};
}
integers!(i8, i16, i32, i64, isize, u8, u16, u32, u64, usize);

macro_rules! floats {
    ($($rust:ty),*) => {$(
        impl SettingValue for $rust {}

        impl sealed::Text for $rust {
            const TYPE: ConfigType = ConfigType::Number;

            fn from_text(text: &str) -> Result<Self, String> {
                let number = text.parse::<Self>().ok().filter(|number| number.is_finite());
                number.ok_or_else(|| format!("use a number that fits in an {}", stringify!($rust)))
            }

            fn to_text(&self) -> String {
                self.to_string()
            }
        }
    )*};
}
floats!(f32, f64);

impl SettingValue for Duration {}

impl sealed::Text for Duration {
    const TYPE: ConfigType = ConfigType::Duration;

    fn from_text(text: &str) -> Result<Self, String> {
        let micros = parse_duration(text).and_then(|micros| u64::try_from(micros).ok());
        micros.map(Self::from_micros).ok_or_else(|| "use a duration such as 500ms, 10s, 5m or 1h30m".to_owned())
    }

    /// Uses the largest unit that leaves no fraction.
    fn to_text(&self) -> String {
        const UNITS: [(&str, u128); 4] = [("h", 3_600_000_000), ("m", 60_000_000), ("s", 1_000_000), ("ms", 1_000)];
        let micros = self.as_micros();
        if micros == 0 {
            return "0s".to_owned();
        }
        let (unit, size) = UNITS.into_iter().find(|(_, size)| micros.is_multiple_of(*size)).unwrap_or(("us", 1));
        format!("{}{unit}", micros / size)
    }
}
