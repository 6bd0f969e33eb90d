//! librdkafka's mock cluster, which runs in the test's process.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseProducer, BaseRecord, DefaultProducerContext, Producer as _};
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};

const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct MockBroker {
    producer: BaseProducer,
    cluster: MockCluster<'static, DefaultProducerContext>,
}

impl MockBroker {
    /// Starts a broker with one topic.
    pub(crate) fn with_topic(topic: &str, partitions: i32) -> Self {
        let cluster = MockCluster::new(1).unwrap();
        cluster.create_topic(topic, partitions, 1).unwrap();
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", cluster.bootstrap_servers()).set("linger.ms", "0");
        Self { producer: config.create().unwrap(), cluster }
    }

    pub(crate) fn address(&self) -> String {
        self.cluster.bootstrap_servers()
    }

    /// Writes a message with the timestamp 1000, and the header `h` twice.
    pub(crate) fn send(&self, topic: &str, partition: i32, key: Option<&str>, value: Option<&str>) {
        let header = |value| Header { key: "h", value: Some(value) };
        let headers = OwnedHeaders::new().insert(header("a")).insert(header("b"));
        let record = BaseRecord::<str, str>::to(topic).partition(partition).timestamp(1000);
        let record = BaseRecord { key, payload: value, ..record.headers(headers) };
        self.producer.send(record).map_err(|(error, _)| error).unwrap();
        self.producer.flush(TIMEOUT).unwrap();
    }

    /// Makes the metadata of a topic an error, as during the election of its leaders.
    pub(crate) fn withhold_metadata(&self, topic: &str) {
        let error = RDKafkaRespErr::RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        self.cluster.topic_error(topic, error).unwrap();
    }

    /// Refuses one batch as a broker does that is not the leader yet. The answer is so late that a
    /// producer has sent its next batch.
    pub(crate) fn refuse_next_batch_slowly(&self) {
        let error = RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION;
        self.cluster.request_errors(RDKafkaApiKey::Produce, &[error]);
        self.cluster.broker_round_trip_time(1, Duration::from_millis(500)).unwrap();
    }

    /// Refuses one request for offsets as a broker does that is not the leader yet.
    pub(crate) fn refuse_next_request_for_offsets(&self) {
        let error = RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION;
        self.cluster.request_errors(RDKafkaApiKey::ListOffsets, &[error]);
    }

    pub(crate) fn stop(&self) {
        self.cluster.broker_down(1).unwrap();
    }

    pub(crate) fn start(&self) {
        self.cluster.broker_up(1).unwrap();
    }
}
