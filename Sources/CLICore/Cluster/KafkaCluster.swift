import HoldfastBlockingClient
import HoldfastSystemIO

package struct KafkaCluster {
    package let bootstrap: [BrokerAddress]
    package let settings: ClientSettings
    /// Value of `--timeout`; nil if it is not given.
    package let timeoutMilliseconds: Int?

    package init(_ arguments: Arguments) throws(CommandError) {
        let selection = try ClusterSelection(arguments, .kafka)
        bootstrap = try selection.addresses().map { BrokerAddress(host: $0.host, port: $0.port) }
        settings = try selection.clientSettings()
        timeoutMilliseconds = try selection.timeoutMilliseconds()
    }

    var producerSettings: ProducerSettings {
        var producer = ProducerSettings()
        producer.client = settings
        if let timeoutMilliseconds { producer.deliveryTimeoutMilliseconds = timeoutMilliseconds }
        return producer
    }

    var consumerSettings: ConsumerSettings {
        var consumer = ConsumerSettings()
        consumer.client = settings
        return consumer
    }

    func admin() throws(CommandError) -> HoldfastAdmin {
        try Command.withProgress { () throws(HoldfastError) in
            try HoldfastAdmin(bootstrap: bootstrap, settings: settings)
        }
    }
}
