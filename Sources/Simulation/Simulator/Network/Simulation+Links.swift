import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO

/// Network between the machines. Links may be slow, lose frames or break.
extension Simulation: FrameCarrier {
    func pair(_ one: Int, _ other: Int) -> Int {
        let low = min(one, other)
        let high = max(one, other)
        // Index in `pairs`, which is ordered (0,1), (0,2), ..., (1,2), (1,3), and so on.
        return low * machines.count - low * (low + 1) / 2 + (high - low - 1)
    }

    package func send(_ frame: ByteSlice, from sender: NodeID, to receiver: NodeID, over connection: Int) {
        send(frame, from: Int(sender.rawValue) - 1, to: Int(receiver.rawValue) - 1, over: connection)
    }

    private func send(_ bytes: ByteSlice, from: Int, to: Int, over connection: Int) {
        if let wrong = observer.frameSent(bytes, from: from, to: to) { return fail(wrong) }
        let link = pairs[pair(from, to)]
        guard link.connection == connection else { return }
        let direction = link.direction(from: from)
        let isHello = Self.helloKinds.contains(bytes.withoutLevel[0])
        if bytes.count > Self.maximumShortFrame, !isHello { stallIfFiltered(from: from, to: to) }
        if link.blocks[direction] > 0 {
            if isNeverLost(bytes) || isHello { link.held[direction].append(bytes) }
            return
        }
        // As on a real link, the first frame of a connection is never lost, and arrives before all others.
        if isHello, !plan.hasReliableLinks {
            return queue.add(.frame(from: from, to: to, generation: connection, bytes), at: now + 1)
        }
        guard passes(bytes, link, direction) else {
            coverage[.loss] += 1
            return
        }
        if !isNeverLost(bytes), networkRandom.chance(perMille: link.lossPerMille) {
            coverage[.loss] += 1
            return
        }
        carry(bytes, from: from, to: to, link, connection)
        if !plan.hasReliableLinks, networkRandom.chance(perMille: link.duplicationPerMille) {
            coverage[.duplication] += 1
            carry(bytes, from: from, to: to, link, connection)
        }
    }

    /// Type codes of the handshake frames, with which a node introduces itself or refuses a peer.
    private static let helloKinds: ClosedRange<UInt8> = 37...40

    /// Type code of frames that relay client traffic to the leader. They are never retransmitted, so must not be lost.
    private static let relay: UInt8 = 42

    /// Whether the frame is exempt from random loss. A broken connection can still lose it.
    private func isNeverLost(_ frame: ByteSlice) -> Bool {
        plan.hasReliableLinks || frame.withoutLevel[0] == Self.relay
    }

    /// Longest frame that `LinkPair.longFrameFilters` lets pass, in bytes. Heartbeats fit, but records do not.
    private static let maximumShortFrame = 160

    private func passes(_ bytes: ByteSlice, _ link: LinkPair, _ direction: Int) -> Bool {
        guard link.longFrameFilters[direction] > 0, bytes.count > Self.maximumShortFrame,
            bytes.withoutLevel[0] != Self.relay
        else {
            return true
        }
        guard link.longFramesToPass[direction] > 0 else { return false }
        link.longFramesToPass[direction] -= 1
        return true
    }

    private func carry(_ bytes: ByteSlice, from: Int, to: Int, _ link: LinkPair, _ connection: Int) {
        let direction = link.direction(from: from)
        let latest = link.lastArrival[direction]
        var arrival = now + networkRandom.between(plan.latency)
        if link.extraDelay > 0 {
            coverage[.delay] += 1
            arrival += networkRandom.between(0...link.extraDelay)
        }
        if plan.hasReliableLinks {
            arrival = max(arrival, latest)
        } else if networkRandom.chance(perMille: link.reorderingPerMille) {
            arrival += networkRandom.between(0...50_000)
        } else {
            arrival = max(arrival, latest)
        }
        if arrival < latest { coverage[.reordering] += 1 }
        link.lastArrival[direction] = max(arrival, latest)
        queue.add(.frame(from: from, to: to, generation: connection, bytes), at: arrival)
    }

    func frameArrived(_ from: Int, _ to: Int, _ connection: Int, _ bytes: ByteSlice, _ event: SimulationEvent) {
        guard pairs[pair(from, to)].connection == connection, let machine = process(to, nil, event),
            let transport = machine.transport, transport.connections[machines[from].id] == connection
        else { return }
        trace.event(now, 5, from << 8 | to, bytes)
        transport.receive(bytes, from: machines[from].id)
        finishTurn(machine)
    }

    // MARK: Connections

    func connect(_ number: Int) {
        let link = pairs[number]
        guard link.connection == nil else { return }
        let canConnect = [link.low, link.high].allSatisfy { machines[$0].isUp && !machines[$0].isPaused }
        guard canConnect, !link.isBlocked else {
            if !link.isBlocked { refuseConnection(between: machines[link.low], machines[link.high]) }
            return schedule(.connect(pair: number), after: networkRandom.between(50_000...250_000))
        }
        let connection = link.nextConnection
        pairs[number].nextConnection += 1
        pairs[number].connection = connection
        pairs[number].lastArrival = [now, now]
        trace.event(now, 6, number, connection)
        for (end, peer) in [(link.low, link.high), (link.high, link.low)] {
            queue.add(.link(end: end, peer: peer, generation: connection, isUp: true), at: now)
        }
    }

    /// Lets the machine of a stopped node refuse a connection. After every second stop, the machine is unreachable
    /// instead.
    private func refuseConnection(between one: Machine, _ other: Machine) {
        let (running, stopped) = one.isUp ? (one, other) : (other, one)
        guard running.isUp, !running.isPaused, !stopped.isUp, (stopped.incarnation + stopped.number) % 2 == 0 else {
            return
        }
        running.transport?.reportStopped(stopped.id)
    }

    func linkChanged(_ end: Int, _ peer: Int, _ connection: Int, isUp: Bool, _ event: SimulationEvent) {
        guard let machine = process(end, nil, event), let transport = machine.transport else { return }
        let id = machines[peer].id
        if isUp {
            guard pairs[pair(end, peer)].connection == connection else { return }
            transport.connect(id, connection)
        } else {
            guard transport.connections[id] == connection else { return }
            transport.disconnect(id)
        }
        trace.event(now, 7, end << 8 | peer, connection)
        finishTurn(machine)
    }

    /// Breaks a connection and drops its frames. Each end notices it after a random delay from `noticedWithin`.
    func breakLink(_ number: Int, noticedWithin: ClosedRange<UInt64>) {
        guard let connection = pairs[number].connection else { return }
        let link = pairs[number]
        pairs[number].connection = nil
        pairs[number].held = [[], []]
        for (end, peer) in [(link.low, link.high), (link.high, link.low)] {
            endStall(from: end, to: peer)
            let delay = networkRandom.between(noticedWithin)
            schedule(.link(end: end, peer: peer, generation: connection, isUp: false), after: delay)
        }
        schedule(.connect(pair: number), after: noticedWithin.upperBound + networkRandom.between(10_000...200_000))
    }

    func breakLinks(_ machine: Machine, isSilent: Bool) {
        for number in pairs.indices where pairs[number].low == machine.number || pairs[number].high == machine.number {
            breakLink(number, noticedWithin: isSilent ? 200_000...2_000_000 : 100...5_000)
        }
    }

    /// Blocks one direction of a link. As with TCP, the nodes notice only if the connection times out.
    func block(from: Int, to: Int) {
        let number = pair(from, to)
        pairs[number].blocks[pairs[number].direction(from: from)] += 1
        guard plan.timesOutLinks, let connection = pairs[number].connection else { return }
        schedule(.linkTimeout(pair: number, generation: connection), after: networkRandom.between(300_000...2_500_000))
    }

    func unblock(from: Int, to: Int) {
        let number = pair(from, to)
        let direction = pairs[number].direction(from: from)
        pairs[number].blocks[direction] -= 1
        guard pairs[number].blocks[direction] == 0, let connection = pairs[number].connection else { return }
        let held = pairs[number].held[direction]
        pairs[number].held[direction] = []
        for bytes in held { send(bytes, from: from, to: to, over: connection) }
    }

    func linkTimeout(_ number: Int, _ connection: Int) {
        guard pairs[number].connection == connection, pairs[number].isBlocked else { return }
        breakLink(number, noticedWithin: 100...50_000)
    }
}
