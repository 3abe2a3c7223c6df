import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastSimulatedIO

/// Client that shares one connection between several transactional channels, as the threads of an application do. It
/// does not wait for replies within a step, and consumes all messages on its first channel. It checks S1 and S13.
final class MultiChannelClient: SteppingClient {
    private struct Channel {
        var messages = MessageSequence()
        /// Expected replies, in order.
        var replies: [AMQPMethod] = []
        var isOpen = false
    }

    private static let numbers: ClosedRange<UInt16> = 2...5

    private var channels: [UInt16: Channel] = [:]
    private var isStepRunning = false

    override var extraChannels: UInt16 { UInt16(Self.numbers.count) }

    override func channelOpened() {
        channels = [:]
        isStepRunning = false
        call(.queueDeclare(name: ownQueue, options: .exclusive))
        call(.consume(queue: ownQueue, consumer: "", options: .noAck)) { [unowned self] _ in if isOpen { step() } }
    }

    override func step() {
        isStepRunning = true
        for _ in 0...random.below(8) { transact(on: random.pick(Array(Self.numbers))) }
        for number in Self.numbers where channels[number]?.isOpen == true && random.chance(perMille: 100) {
            publish(on: number, isRolledBack: true)
            request(.channelClose(CloseReply()), on: number, expecting: .channelCloseOk)
            channels[number]?.isOpen = false
        }
    }

    private func transact(on number: UInt16) {
        if !exchange(&channels[number, default: Channel()].isOpen, with: true) {
            request(.channelOpen, on: number, expecting: .channelOpenOk)
            request(.txSelect, on: number, expecting: .txSelectOk)
        }
        let commits = random.chance(perMille: 800)
        for _ in 0...random.below(3) { publish(on: number, isRolledBack: !commits) }
        if random.chance(perMille: 200) {
            let binding = AMQPMethod.queueBind(queue: ownQueue, exchange: "amq.direct", key: ownQueue)
            request(binding, on: number, expecting: .queueBindOk)
        }
        request(commits ? .txCommit : .txRollback, on: number, expecting: commits ? .txCommitOk : .txRollbackOk)
    }

    private func publish(on number: UInt16, isRolledBack: Bool) {
        let message = channels[number, default: Channel()].messages.add(isRolledBack: isRolledBack)
        simulation.logEvent(name, "publishes", "number \(message) on channel \(number)")
        send(.publish(exchange: "", key: ownQueue, isMandatory: false), on: number)
        send(MessageProperties(), body: ByteSlice(utf8: "\(number) \(message)"), on: number)
    }

    private func request(_ method: AMQPMethod, on number: UInt16, expecting reply: AMQPMethod) {
        send(method, on: number)
        channels[number]?.replies.append(reply)
    }

    override func received(_ method: AMQPMethod, on number: UInt16) {
        guard channels[number]?.replies.first?.id == method.id else {
            return check("S13: channel \(number) gets \(method) out of turn")
        }
        channels[number]?.replies.removeFirst()
        if case .txCommitOk = method, Self.numbers.contains(where: { $0 != number && isWaiting($0) }) {
            simulation.coverage[.channelsOverlapped] += 1
        }
        finishIfComplete()
    }

    override func received(_ method: AMQPMethod, _ properties: MessageProperties, _ body: ByteSlice) {
        let words = body.text.split(separator: " ").compactMap { Int($0) }
        guard case .deliver = method, words.count == 2 else { return super.received(method, properties, body) }
        simulation.logEvent(name, "gets", "number \(words[1]) of channel \(words[0])")
        check(channels[UInt16(clamping: words[0]), default: Channel()].messages.receive(words[1]))
        finishIfComplete()
    }

    private func isWaiting(_ number: UInt16) -> Bool { channels[number]?.replies.isEmpty == false }

    private func finishIfComplete() {
        guard isStepRunning, channels.values.allSatisfy({ $0.replies.isEmpty && $0.messages.isComplete }) else {
            return
        }
        isStepRunning = false
        finishStep()
    }
}
