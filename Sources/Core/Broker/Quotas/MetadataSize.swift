import HoldfastBytes

/// Upper bounds for the rows of Kafka's Metadata response, in bytes. That response has no pages and no field for an
/// error. So a cluster may hold only as many topics and queues as fit into one response.
package enum MetadataSize {
    /// Size of a partition with three lists of up to nine nodes.
    package static let ofPartition = 136

    package static func ofTopic(_ name: ByteString, partitions: Int) -> Int {
        32 + name.count + partitions * ofPartition
    }
}
