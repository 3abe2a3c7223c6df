import HoldfastClient
import HoldfastSystemIO

package struct KafkaCluster {
    package let bootstrap: [BrokerAddress]
    package let settings: ClientSettings
    /// Value of `--timeout`; nil if it is not given.
    package let timeoutMilliseconds: Int?

    package init(_ arguments: Arguments) throws(CommandFailure) {
        let choice = try ClusterChoice(arguments, .kafka)
        bootstrap = try choice.addresses().map { BrokerAddress(host: $0.host, port: $0.port) }
        settings = try choice.clientSettings()
        timeoutMilliseconds = try choice.timeoutMilliseconds()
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

    func admin() throws(CommandFailure) -> HoldfastAdmin {
        try Command.asking { () throws(HoldfastError) in try HoldfastAdmin(bootstrap: bootstrap, settings: settings) }
    }
}
