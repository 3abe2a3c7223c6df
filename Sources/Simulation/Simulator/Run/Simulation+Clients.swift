import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastSimulatedIO

/// Connections between clients and machines. Bytes may be late or stop arriving, but the stream never has a gap.
extension Simulation {
    func open(_ client: String, to machine: Int) -> ClientSocket {
        let socket = ClientSocket(number: sockets.count, machine: machines[machine], client: client, simulation: self)
        sockets.append(socket)
        if machines[machine].isUnreachable {
            socket.endSession(isNoticed: false)
        } else if !machines[machine].isUp {
            schedule(.closed(connection: socket.number), after: 500)
        }
        return socket
    }

    func transmitRequest(_ bytes: ByteSlice, over socket: ClientSocket) {
        guard isConnected(socket) else { return }
        let arrival = max(now + networkRandom.between(plan.latency), socket.lastRequestArrival)
        socket.lastRequestArrival = arrival
        queue.add(.request(connection: socket.number, bytes), at: arrival)
    }

    /// Whether the connection still carries bytes. Once a fault has dropped any bytes, it stays broken.
    private func isConnected(_ socket: ClientSocket) -> Bool {
        if clientBlocks[socket.machine] > 0 { socket.isBroken = true }
        return !socket.isBroken
    }

    func requestArrived(_ number: Int, _ bytes: ByteSlice, _ event: SimulationEvent) {
        let socket = sockets[number]
        guard !socket.hasSessionEnded else { return }
        guard let machine = process(socket.machine, socket.incarnation, event) else {
            socket.frozenRequests += 1
            return
        }
        trace.event(now, 10, number, bytes)
        socket.arrived(bytes, at: machine)
        socket.frozenRequests = max(socket.frozenRequests - 1, 0)
        finishTurn(machine)
    }

    func transmitResponse(_ bytes: ByteSlice, over socket: ClientSocket) {
        guard isConnected(socket) else { return }
        let arrival = max(now + networkRandom.between(plan.latency), socket.lastResponseArrival)
        socket.lastResponseArrival = arrival
        queue.add(.response(connection: socket.number, bytes), at: arrival)
    }

    func responseArrived(_ number: Int, _ bytes: ByteSlice) {
        let socket = sockets[number]
        guard !socket.isClosed else { return }
        trace.event(now, 11, number, bytes)
        do {
            try socket.receive(bytes)
        } catch {
            fail("client \(socket.client): \(error)")
        }
    }

    func brokerClosed(_ socket: ClientSocket) {
        let arrival = max(now + 500, socket.lastResponseArrival)
        queue.add(.closed(connection: socket.number), at: arrival)
        guard socket.receiver != nil else { return socket.endSession() }
        runOnBroker(of: socket, after: 0) { socket.endSession() }
    }

    /// Calls `body` in a turn of the socket's node after `delay` microseconds, unless the session has ended by then.
    func runOnBroker(of socket: ClientSocket, after delay: UInt64, _ body: @escaping () -> Void) {
        let machine = machines[socket.machine]
        after(delay) { [unowned self] in
            guard machine.isUp, machine.incarnation == socket.incarnation, !socket.hasSessionEnded else { return }
            // Wait while the process is paused: ending a session makes a leader send messages.
            if machine.isPaused, socket.receiver != nil { return self.runOnBroker(of: socket, after: 100_000, body) }
            body()
            self.finishTurn(machine)
        }
    }

    func clientCloses(_ socket: ClientSocket) {
        socket.closeClientEnd()
        let machine = machines[socket.machine]
        // The machine notices later that the client has closed, so it still serves requests that are in flight.
        guard machine.isUp, machine.incarnation == socket.incarnation else { return }
        runOnBroker(of: socket, after: networkRandom.between(plan.latency) + 1000) { socket.endSession() }
    }

    func socketClosed(_ number: Int) {
        let socket = sockets[number]
        guard !socket.isClosed else { return }
        trace.event(now, 12, number, 0)
        socket.closeClientEnd()
    }

    func breakSockets(_ machine: Machine, isSilent: Bool) {
        for socket in sockets where socket.machine == machine.number && socket.incarnation == machine.incarnation {
            socket.endSession(isNoticed: false)
            if !isSilent, !socket.isClosed { schedule(.closed(connection: socket.number), after: 500) }
        }
    }
}
