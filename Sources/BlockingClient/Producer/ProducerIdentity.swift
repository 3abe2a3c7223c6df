/// Producer id and epoch. Brokers check sequence numbers separately for each producer id (KIP-98).
struct ProducerIdentity: Equatable {
    let id: Int64
    let epoch: Int16
}
