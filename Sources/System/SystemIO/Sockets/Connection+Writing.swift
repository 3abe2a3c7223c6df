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

    /// Queues a part of a file, which a disk thread sends. The connection closes if `file` is closed before that, so a
    /// client that does not read holds neither a descriptor nor the space of a deleted file.
    package func send(file: DiskFile, offset: UInt64, length: Int) {
        guard length >= 0 else { fatalError("file chunk of \(length) bytes") }
        guard state == .open, length > 0 else { return }
        output.append(.file(FileChunk(file: file, offset: offset, length: length)))
        queueFlush()
    }

    func queueFlush() {
        guard !isFlushQueued, !isBlocked, !readerOwnsSocket else { return }
        isFlushQueued = true
        loop.flushAtTurnEnd(self)
    }

    var flushOrder: FlushOrder { settings.isPeer ? .peers : .clients }

    func flushAtTurnEnd() {
        isFlushQueued = false
        guard state == .open || state == .flushing, !isBlocked, !readerOwnsSocket else { return }
        let hadOutput = !output.isEmpty
        var budget = settings.writeBudget
        while !output.isEmpty {
            let files = output.headFiles()
            if !files.isEmpty { return startFileSend(files) }
            // Let other connections write, too. The event loop sends the rest in its next iteration, without a wait.
            if budget <= 0 { return queueFlush() }
            let sent = writeGathered()
            guard sent > 0 else { return }
            budget -= sent
            if settings.isPeer, output.isEmpty, state == .open, let handler {
                for piece in handler.nextOutput(for: self) { output.append(.bytes(piece)) }
            }
        }
        finishFlush(hadOutput: hadOutput)
    }

    private func finishFlush(hadOutput: Bool) {
        if state == .flushing {
            linger()
        } else if hadOutput {
            handler?.connectionDrained(self)
        }
    }

    /// Sends queued bytes with one system call. Returns the byte count; 0 if the socket is full or has failed.
    private func writeGathered() -> Int {
        let (used, bytes, fileFollows) = output.gather(
            loop.pieces, capacity: EventLoop.vectorCapacity, maximumBytes: tls == nil ? .max : TLSStream.batchBytes)
        let sent =
            tls?.send(UnsafeBufferPointer(start: loop.pieces, count: used), count: bytes)
            ?? holdfast_send(descriptor, loop.pieces, Int32(used), fileFollows ? 1 : 0)
        if sent == -Int(EAGAIN) {
            block()
            return 0
        }
        if sent < 0 {
            close(.failed(SystemError("sending", peer, errno: Int32(-sent))))
            return 0
        }
        countSent(sent)
        output.advance(sent)
        if sent < bytes, tls == nil {
            block()
            return 0
        }
        return sent
    }

    private func block() {
        isBlocked = true
        updateInterest()
    }

    // MARK: File chunks

    private func startFileSend(_ chunks: [FileChunk]) {
        guard let files else { fatalError("connection \(id) has a file chunk and no disk queue") }
        readerOwnsSocket = true
        files.send(chunks, skipping: output.headWritten, to: descriptor, tls: tls) { self.finishFileSend($0) }
    }

    private func finishFileSend(_ result: FileSend.Result) {
        readerOwnsSocket = false
        guard state != .closed else {
            holdfast_close(descriptor)
            return
        }
        countSent(result.sent)
        output.advance(result.sent)
        switch result.outcome {
        case .progressed:
            if output.isEmpty { finishFlush(hadOutput: true) } else { queueFlush() }
        case .blocked: block()
        case .socketFailed(let errno): close(.failed(SystemError("sending", peer, errno: errno)))
        case .fileFailed(let failure): close(.fileFailed(failure))
        }
    }
}
