//! Settings of distributed tracing.

use super::values::Values;

/// Distributed tracing: the collector and the sampling rate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracing {
    /// Host and port of the collector: OTLP over gRPC without TLS.
    pub address: String,
    /// Service name in traces.
    pub service_name: String,
    /// Service instance id in traces; may be empty.
    pub instance_id: String,
    /// Traces per million requests that are not part of a trace yet.
    pub samples_per_million: u32,
}

/// The settings, if tracing is enabled.
pub(super) fn tracing(values: &Values) -> Option<Tracing> {
    values.bool("enable-distributed-tracing").then(|| Tracing {
        address: values.text("distributed-tracing-address").to_owned(),
        service_name: values.text("distributed-tracing-service-name").to_owned(),
        instance_id: values.text("distributed-tracing-instance-id").to_owned(),
        // `checks` has refused all other rates.
        samples_per_million: u32::try_from(values.int("distributed-tracing-sampling-rate"))
            .unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    fn tracing_of(args: &[&str]) -> Result<Option<Tracing>, String> {
        let settings = Settings::parse(args.iter().copied(), []).map_err(|error| error.message)?;
        Ok(settings.config.tracing)
    }

    #[test]
    fn tracing_is_off_by_default_and_its_rate_is_bounded() {
        let rate = |rate: &str| format!("--distributed-tracing-sampling-rate={rate}");
        assert_eq!(tracing_of(&[&rate("-1")]), Ok(None));
        let on = "--enable-distributed-tracing";
        let tracing = tracing_of(&[on, &rate("1000000")]).unwrap().unwrap();
        let expected = Tracing {
            address: "localhost:4317".into(),
            service_name: "etcd".into(),
            instance_id: String::new(),
            samples_per_million: 1_000_000,
        };
        assert_eq!(tracing, expected);
        let old = "--experimental-distributed-tracing-instance-id=i";
        assert_eq!(tracing_of(&[on, old]).unwrap().unwrap().instance_id, "i");
        assert!(tracing_of(&[on, &rate("-1")]).unwrap_err().contains("must be positive"));
        let most = "tracing sampling rate must be less than 1000000";
        assert!(tracing_of(&[on, &rate("1000001")]).unwrap_err().contains(most));
    }
}
