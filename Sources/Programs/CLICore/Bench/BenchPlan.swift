import HoldfastClient

struct BenchPlan {
    enum Mode: String, CaseIterable { case produce, consume, latency, pipeline }

    let mode: Mode
    let topic: String
    let partitions: Int32
    let records: Int
    let size: Int
    let cluster: KafkaCluster
    let acks: AcksOption
    let inFlight: Int
    let batchBytes: Int

    static let flags: [Flag] =
        [
            Flag("topic", "NAME", "name of the topic; created if missing", need: .required, isOperand: true),
            Flag("records", "N", "number of records", default: "100000"),
            Flag("size", "BYTES", "size of each record's value", default: "1024"),
            Flag("mode", "produce|consume|latency|pipeline", "what to measure (see below)", default: "produce"),
            Flag("in-flight", "N", "maximum in-flight requests per partition [5, or 1000 in pipeline mode]"),
            Flag.acks,
            Flag("batch", "BYTES", "maximum batch size", default: "1000000"),
            Flag("partitions", "N", "number of partitions, if the topic is created", default: "1"),
        ] + Flag.cluster

    init(_ arguments: Arguments) throws(CommandError) {
        mode = try arguments.choice("mode", Mode.self)
        topic = try arguments.topic()
        partitions = Int32(try arguments.integer("partitions", in: 1...10_000))
        records = try arguments.integer("records", in: 1...1_000_000_000_000)
        size = try arguments.integer("size", in: 0...(64 << 20))
        cluster = try KafkaCluster(arguments)
        acks = try arguments.choice("acks", AcksOption.self)
        batchBytes = try arguments.integer("batch", in: 1...(64 << 20))
        let defaultInFlight = mode == .pipeline ? 1000 : 5
        inFlight = arguments.has("in-flight") ? try arguments.integer("in-flight", in: 1...1_000_000) : defaultInFlight
    }

    var producerSettings: ProducerSettings {
        var settings = cluster.producerSettings
        settings.acks = acks.acknowledgement
        settings.maximumInFlight = inFlight
        settings.isIdempotent = inFlight <= 5
        settings.batchBytes = batchBytes
        settings.linger = .milliseconds(mode == .produce ? 5 : 0)
        if mode == .pipeline { settings.batchRecords = 1 }
        return settings
    }
}
