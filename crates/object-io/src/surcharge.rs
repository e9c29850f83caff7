//! The location, storage class and replication of a bucket, where they add to its bill.
//!
//! Ottla writes a record about three times, and deletes the first two copies within hours. So a charge for each written
//! byte soon exceeds all other costs. The prices are list prices in US dollars, of North America unless a location says
//! otherwise.

use crate::BucketWarning;

/// The price of a GiB that travels between two regions of one continent.
pub(crate) const BETWEEN_REGIONS: f64 = 0.02;

/// Classes that bill a minimum of days for each object: the name, the days, and the price of a GiB for 30 days.
const COLD_CLASSES: [(&str, u32, f64); 8] = [
    ("NEARLINE", 30, 0.01),
    ("COLDLINE", 90, 0.004),
    ("ARCHIVE", 365, 0.0012),
    ("Cool", 30, 0.01),
    ("Cold", 90, 0.0036),
    ("STANDARD_IA", 30, 0.0125),
    ("ONEZONE_IA", 30, 0.01),
    ("GLACIER_IR", 90, 0.004),
];

/// A property of a bucket that costs money for each written byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketSurcharge {
    /// Its item in `ottla cluster cost`: `replication`, `storage-class` or `cross-region`.
    pub item: &'static str,
    /// The property, in a few words.
    pub cause: String,
    /// Millionths of a dollar for each written GiB.
    pub micro_dollars: u32,
    /// Its effect, after "which".
    effect: String,
    advice: &'static str,
}

impl BucketSurcharge {
    /// The copy of each object to another region.
    pub(crate) fn replication(cause: String, dollars: f64, advice: &'static str) -> Self {
        let effect = "replicates every object to another region".to_owned();
        Self { item: "replication", cause, micro_dollars: micro(dollars), effect, advice }
    }

    /// The class of new objects; `None` unless it has a minimum of days.
    pub(crate) fn of_class(class: &str, advice: &'static str) -> Option<Self> {
        let (name, days, monthly) =
            COLD_CLASSES.into_iter().find(|(name, ..)| name.eq_ignore_ascii_case(class))?;
        Some(Self {
            item: "storage-class",
            cause: format!("the storage class {name}"),
            micro_dollars: micro(monthly * f64::from(days) / 30.0),
            effect: format!(
                "charges more for reads, and keeps billing each object for {days} days"
            ),
            advice,
        })
    }

    /// The traffic of a node in `zone` with a bucket in `region`; `None` unless the zone is one of another region.
    pub fn of_distance(region: &str, zone: &str) -> Option<Self> {
        let own = region_of(zone).filter(|own| !own.eq_ignore_ascii_case(region))?;
        Some(Self {
            item: "cross-region",
            cause: format!("the location {region}"),
            micro_dollars: micro(BETWEEN_REGIONS),
            effect: format!("is outside this node's region {own}, so reads cost as much as writes"),
            advice: "run the nodes in the bucket's region, or move to a bucket in theirs",
        })
    }

    /// The price of a written GiB.
    pub fn dollars(&self) -> f64 {
        f64::from(self.micro_dollars) / 1e6
    }

    /// Its text for an operator.
    pub fn warning(&self) -> BucketWarning {
        let Self { cause, effect, advice, .. } = self;
        let problem = format!(
            "the bucket has {cause}, which {effect}: about ${} for each written GiB, and a record is \
             written about three times",
            self.dollars()
        );
        BucketWarning { problem, advice, loses_records: false }
    }
}

fn micro(dollars: f64) -> u32 {
    (dollars * 1e6).round() as u32
}

/// The region of a zone that is named as by Amazon (`us-east-1a`) or Google (`us-east1-b`).
fn region_of(zone: &str) -> Option<&str> {
    const AREAS: &str =
        "af africa ap asia australia ca eu europe il me mx northamerica sa southamerica us";
    let region = zone.strip_suffix(|letter: char| letter.is_ascii_lowercase())?;
    let region = region.strip_suffix('-').unwrap_or(region);
    let (area, rest) = region.split_once('-')?;
    let is_region = AREAS.split(' ').any(|known| known == area)
        && rest.starts_with(|letter: char| letter.is_ascii_lowercase())
        && rest.ends_with(|digit: char| digit.is_ascii_digit());
    is_region.then_some(region)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_zone_that_names_another_region_is_far_from_the_bucket() {
        for (region, zone, is_far) in [
            ("us-east-1", "us-east-1a", false),
            ("us-east-1", "eu-west-1c", true),
            ("US-EAST1", "us-east1-b", false),
            ("EUROPE-WEST1", "europe-west10-a", true),
            ("us-east-1", "use1-az4", false),
            ("us-east-1", "eu-1a", false),
            ("us-east-1", "rack-row1-a", false),
            ("us-east-1", "", false),
        ] {
            assert_eq!(BucketSurcharge::of_distance(region, zone).is_some(), is_far, "{zone}");
        }
    }

    #[test]
    fn a_cold_class_costs_its_minimum_of_days() {
        let price = |class| BucketSurcharge::of_class(class, "").map(|cold| cold.dollars());
        let prices = ["STANDARD", "Hot", "nearline", "COLDLINE"].map(price);
        assert_eq!(prices, [None, None, Some(0.01), Some(0.012)]);
    }
}
