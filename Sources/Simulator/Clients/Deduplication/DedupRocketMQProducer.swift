import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// RocketMQ producer of the `DedupWorkload`. It sends to any node, and some messages with a delay.
final class DedupRocketMQProducer: RemotingClient {
    private unowned let dedup: DedupWorkload

    init(_ dedup: DedupWorkload, _ random: SimulationRandom) {
        self.dedup = dedup
        super.init(name: "dedup-rocketmq", simulation: dedup.simulation, random: random)
    }

    func begin() {
        guard dedup.maySend else { return }
        let (target, machine) = (random.pick(dedup.targets), random.below(connections.count))
        for _ in 0...random.below(3) { send(to: target, at: machine) }
        after(about: dedup.pause()) { [unowned self] in begin() }
    }

    private func send(to target: DedupWorkload.Target, at machine: Int) {
        let attempt = dedup.send(dedup.message(to: target), by: name)
        let isDelayed = !target.isQueue && random.chance(perMille: 300)
        var properties = PropertyWriter()
        properties.add("UNIQ_KEY", dedup.id(of: attempt))
        if isDelayed { properties.add("DELAY", "3") }
        var header = SendRequest.with {
            ($0.producerGroup, $0.topic) = (ByteSlice(utf8: name), ByteString(target.rawValue))
        }
        (header.partition, header.properties) = (target.isQueue ? 0 : Int32(random.below(2)), properties.finish())
        call(RemotingCommand(header.code, fields: header.fields, body: ByteSlice(utf8: "\(attempt)")), at: machine) {
            [unowned self] in if $0?.responseCode == .success { dedup.acknowledge(attempt, isDelayed: isDelayed) }
        }
    }
}
