import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts

extension Connection: TurnFlushable {
    /// Queues bytes for sending, without copying them. Drops them if the connection is not open.
    package func send(_ bytes: ByteSlice) {
        guard state == .open else { return }
        output.append(.bytes(bytes))
        queueFlush()
    }

    package func send(_ pieces: [ByteSlice]) {
        guard state == .open else { return }
        for piece in pieces { output.append(.bytes(piece)) }
        queueFlush()
    }

    /// Queues a part of a file, which a sender thread sends. The connection closes if `file` is closed before that, so
    /// a client that does not read holds neither a descriptor nor the space of a deleted file.
    package func send(file: DiskFile, offset: UInt64, length: Int) {
        guard length >= 0 else { fatalError("file chunk of \(length) bytes") }
        guard state == .open, length > 0 else { return }
        guard let files else { fatalError("connection \(id) has a file chunk and no disk queue") }
        output.append(.file(FileChunk(disk: files.disk, file: file, offset: offset, length: length)))
        queueFlush()
    }

    func queueFlush() {
        guard !isFlushQueued, !isBlocked, !isLent else { return }
        isFlushQueued = true
        loop.flushAtTurnEnd(self)
    }

    var flushOrder: FlushOrder { settings.isPeer ? .peers : .clients }

    func flushAtTurnEnd() {
        isFlushQueued = false
        guard state == .open || state == .flushing, !isBlocked, !isLent else { return }
        let hadOutput = !output.isEmpty
        var budget = settings.writeBudget
        while !output.isEmpty {
            if needsSender { return lendSocket() }
            // Let other connections write, too. The event loop sends the rest in its next iteration, without a wait.
            if budget <= 0 { return queueFlush() }
            let before = output.count
            let step = writer.write(&output, using: loop.pieces)
            budget -= before - output.count
            guard finish(step, sent: before - output.count) else { return }
        }
        finishFlush(hadOutput: hadOutput)
    }

    private var writer: SocketWriter { SocketWriter(socket: descriptor, tls: tls) }

    private func finishFlush(hadOutput: Bool) {
        if state == .flushing {
            linger()
        } else if hadOutput {
            handler?.connectionDrained(self)
        }
    }

    /// Handles the result of a write. Returns whether the socket may take more.
    private func finish(_ step: SocketWriter.Step, sent: Int) -> Bool {
        countSent(sent)
        switch step {
        case .progressed:
            if settings.isPeer, output.isEmpty, state == .open, let handler {
                for piece in handler.nextOutput(for: self) { output.append(.bytes(piece)) }
            }
            return true
        case .blocked:
            isBlocked = true
            updateInterest()
        case .socketFailed(let errno): close(.failed(SystemError("sending", peer, errno: errno)))
        case .fileFailed(let failure): close(.fileFailed(failure))
        }
        return false
    }

    // MARK: Sender threads

    /// After `limitUnsent`, the loop must know at all times what the kernel has taken. Such a socket takes little.
    private var needsSender: Bool {
        output.headFile != nil || output.count >= loop.senders?.minimumBytes ?? .max && !limitsUnsent
    }

    private func lendSocket() {
        guard let senders = loop.senders else { fatalError("connection \(id) has a file chunk and no sender threads") }
        isLent = true
        senders.send(output.prefix(bytes: SenderPool.jobBytes), with: writer, id: id, isPeer: settings.isPeer) {
            self.takeSocketBack($0)
        }
    }

    private func takeSocketBack(_ result: SenderPool.Result) {
        isLent = false
        guard state != .closed else {
            if !isReceiving { holdfast_close(descriptor) }
            return
        }
        output.advance(result.sent)
        guard finish(result.step, sent: result.sent) else { return }
        if output.isEmpty { finishFlush(hadOutput: true) } else { queueFlush() }
    }
}
