//! The two routes of a batch, for tests that run on each.

/// The route that small batches take. Large ones always go into objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Through the controllers' log, as the default settings have it.
    Inline,
    /// Into objects, as in a cluster whose inline route is off.
    Object,
}

impl Route {
    /// The variables that a new cluster needs for this route.
    pub fn settings(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Inline => &[],
            Self::Object => &[("OTTLA__CONTROLLER__INLINE_IN_NEW_CLUSTER", "false")],
        }
    }
}

/// Makes the tests `NAME::inline_route` and `NAME::object_route` of `async fn NAME(route: Route) -> Result<()>`.
///
/// ```text
/// ottla_tests::on_both_routes!(records_survive_a_kill);
/// ottla_tests::on_both_routes!(records_survive_under_load, flavor = "multi_thread", worker_threads = 2);
/// ```
#[macro_export]
macro_rules! on_both_routes {
    ($test:ident $(, $($runtime:tt)+)?) => {
        mod $test {
            #[tokio::test$(($($runtime)+))?]
            async fn inline_route() -> anyhow::Result<()> {
                super::$test($crate::Route::Inline).await
            }

            #[tokio::test$(($($runtime)+))?]
            async fn object_route() -> anyhow::Result<()> {
                super::$test($crate::Route::Object).await
            }
        }
    };
}
