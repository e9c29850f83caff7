//! Dates of the Gregorian calendar, and their days since 1970.
//!
//! A record's timestamp can be any number of milliseconds, which is more than the years that `chrono` covers.

/// The days from 1 March of the year 0 to 1 January 1970.
const DAYS_FROM_FIRST_MARCH: i64 = 719_468;

/// The days of 400 years, after which the calendar repeats.
const ERA_DAYS: i64 = 146_097;

/// The days from the start of the year 1 to the start of 1970.
const DAYS_BEFORE_1970: i32 = 719_162;

/// A day of the calendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CalendarDate {
    /// The year before the year 1 is 0.
    pub year: i64,
    /// From 1 to 12.
    pub month: i64,
    /// From 1 to 31.
    pub day: i64,
}

/// The date of a day since 1970. Years begin in March here, so leap days come last.
pub fn date_of_days(days: i64) -> CalendarDate {
    let days = days.saturating_add(DAYS_FROM_FIRST_MARCH);
    let day_of_era = days.rem_euclid(ERA_DAYS);
    let leap_days = day_of_era / 1_460 - day_of_era / 36_524 + day_of_era / (ERA_DAYS - 1);
    let year_of_era = (day_of_era - leap_days) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let months_from_march = (5 * day_of_year + 2) / 153;
    let month = (months_from_march + 2) % 12 + 1;
    CalendarDate {
        year: days.div_euclid(ERA_DAYS) * 400 + year_of_era + i64::from(month <= 2),
        month,
        day: day_of_year - (153 * months_from_march + 2) / 5 + 1,
    }
}

/// The days since 1970 of a date in the years 0 to 9999, if it exists.
pub fn days_of_date(year: i32, month: i32, day: i32) -> Option<i32> {
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let lengths = [31, 28 + i32::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let (length, earlier) = lengths.get(..usize::try_from(month).ok()?)?.split_last()?;
    if !(0..=9999).contains(&year) || !(1..=*length).contains(&day) {
        return None;
    }
    let years = year - 1;
    let leap_days = years.div_euclid(4) - years.div_euclid(100) + years.div_euclid(400);
    Some(365 * years + leap_days + earlier.iter().sum::<i32>() + day - 1 - DAYS_BEFORE_1970)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_directions_agree_on_every_day_of_four_centuries() {
        assert_eq!(date_of_days(0), CalendarDate { year: 1970, month: 1, day: 1 });
        for days in -50_000..100_000 {
            let CalendarDate { year, month, day } = date_of_days(days.into());
            assert_eq!(days_of_date(year as i32, month as i32, day as i32), Some(days));
        }
    }
}
