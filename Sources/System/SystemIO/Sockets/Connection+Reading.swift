import Glibc
import HoldfastBytes
import HoldfastCSystem

extension Connection {
    func readSocket() {
        if isReceiving || settings.reportsFirstByte && !reportFirstByte() { return }
        switch settings.receive {
        case .frames: readFrames()
        case .raw: readRaw()
        }
        finishReading()
    }

    private func finishReading() {
        if let lateInputEnd, bytesReceived > lateInputEnd { return close() }
        guard let tls, deliversInput, !isReceiving else { return }
        let error = tls.expect((assembler.largeFrame ?? 0) - assembler.bufferedBytes)
        if error != 0 { return close(.failed(SystemError("configuring the socket", peer, errno: error))) }
        queueBufferedRead()
    }

    /// Continues reading soon if TLS has taken more input from the socket than it has delivered.
    func queueBufferedRead() {
        guard let tls, interest.contains(.readable), tls.hasBufferedInput, deliversInput, !tls.isReadQueued
        else { return }
        tls.isReadQueued = true
        loop.soon {
            tls.isReadQueued = false
            self.ready(.readable)
        }
    }

    private func readFrames() {
        // First deliver the frames that arrived before a pause. If the other side has disconnected since, reading would
        // close the connection and drop them.
        if assembler.bufferedBytes > 0 { deliverFrames() }
        guard deliversInput, !isReadingPaused, !isPostponed else { return }
        var budget = settings.readBudget
        while budget > 0, mayReceiveFrame() {
            if let receivers = loop.receivers, needsReceiver { return lendInput(to: receivers) }
            let (count, isFull) = fillAssembler()
            guard count > 0 else { return }
            deliverFrames()
            if settings.isPeer, deliversInput, assembler.bufferedBytes > 0 { handler?.connectionReceivedPart(self) }
            budget -= count
            // One buffer of a client's requests is enough for a turn. The disks write them while the next are read.
            if settings.yieldsWhenBusy, assembler.bufferedBytes == 0 || assembler.largeFrame == nil { return }
            // A short read means that the socket is empty, so another call is unnecessary.
            if !deliversInput || isReadingPaused || isPostponed || !isFull { return }
        }
    }

    /// Reads once. Returns the number of new bytes, and whether they have filled the buffer.
    private func fillAssembler() -> (count: Int, isFull: Bool) {
        let kept = assembler.bufferedBytes
        if settings.isPeer || kept >= sharedReadBytes / 2 || assembler.largeFrame != nil {
            let buffer = assembler.writableBuffer()
            let count = receive(into: buffer)
            assembler.filled(count)
            return (count, count == buffer.count)
        }
        guard let input = receiveShared(after: assembler.buffered) else { return (0, false) }
        assembler.adopt(input)
        return (input.count - kept, input.count == sharedReadBytes)
    }

    private var sharedReadBytes: Int { min(settings.receiveBuffer, ByteReceiver.sharedBytes) }

    /// Reads through the loop's buffer. Returns the bytes of `start`, followed by the new ones; nil if none are new.
    private func receiveShared(after start: ByteSlice) -> ByteSlice? {
        let storage = loop.inputStorage()
        let count = receive(into: UnsafeMutableRawBufferPointer(rebasing: storage.bytes[start.count..<sharedReadBytes]))
        guard count > 0 else { return nil }
        start.withUnsafeBytes { storage.bytes.copyMemory(from: $0) }
        return receiver.take(ByteSlice(storage: storage, lower: 0, count: start.count + count))
    }

    private func readRaw() {
        var budget = settings.readBudget
        while budget > 0 {
            guard let input = receiveShared(after: .empty) else { return }
            handler?.connection(self, received: input)
            budget -= input.count
            if !deliversInput || isReadingPaused || input.count < sharedReadBytes { return }
            if settings.yieldsWhenBusy, loop.isTurnOverBudget { return postpone() }
        }
    }

    /// Reads into `buffer` and returns the number of bytes; 0 if there are none, or if the connection has ended.
    func receive(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        onRead(tls?.receive(into: buffer) ?? holdfast_receive(descriptor, buffer.baseAddress, buffer.count))
    }

    /// Handles the result of a read, which may be a negative errno. Returns the number of bytes.
    @discardableResult private func onRead(_ count: Int) -> Int {
        if count > 0 {
            countReceived(count)
            loop.updateInputTime()
            return count
        }
        if count == 0 || count == -Int(ECONNRESET), handler?.connectionPostponesEnd(self) == true { return 0 }
        if count == 0 {
            close(.closedByPeer)
        } else if count != -Int(EAGAIN) {
            close(.failed(SystemError("receiving", peer, errno: Int32(-count))))
        }
        return 0
    }

    func deliverFrames() {
        // A handler may call `resumeReading` itself. It must not get the next frame before it has returned.
        guard !isDelivering, case .frames = settings.receive else { return }
        isDelivering = true
        defer {
            isDelivering = false
            if assembler.bufferedBytes == 0, !settings.isPeer { assembler.dropStorage() }
        }
        do throws(FrameError) {
            while deliversInput, !isReadingPaused, let frame = try assembler.next() {
                handler?.connection(self, received: frame)
                if largeFrame != .none { endLargeFrame() }
                if settings.yieldsWhenBusy, loop.isTurnOverBudget { return postpone() }
            }
        } catch {
            // A lingering connection discards the rest, so that its last response still arrives.
            if state == .lingering { lateInputEnd = nil } else { close(.badFrame(error)) }
        }
    }

    /// Takes the complete frames that are read but not delivered, up to the first malformed one.
    package func takeBufferedFrames() -> [ByteSlice] {
        var frames: [ByteSlice] = []
        do {
            while assembler.bufferedBytes > 0, let frame = try assembler.next() { frames.append(frame) }
            return frames
        } catch {
            return frames
        }
    }

    // MARK: Receiver threads

    private var needsReceiver: Bool {
        state == .open && !settings.isPeer && assembler.awaitsLargeFrame
            && holdfast_unread_bytes(descriptor) >= ReceiverPool.minimumBytes
    }

    private func lendInput(to receivers: ReceiverPool) {
        isReceiving = true
        updateInterest()
        receivers.receive(into: assembler, from: descriptor, tls: tls, id: id) { self.takeInputBack($0) }
    }

    private func takeInputBack(_ result: ReceiverPool.Result) {
        isReceiving = false
        guard state != .closed else {
            if !isLent { holdfast_close(descriptor) }
            return
        }
        if state == .open || lateInputEnd != nil {
            let limit = assembler.maximumFrame
            assembler = result.assembler
            assembler.maximumFrame = limit
            if result.received > 0 { onRead(result.received) }
        }
        if let end = result.end {
            if deliversInput { onRead(end) }
            finishReading()
        } else if deliversInput, !isInputBlocked, claimTurn() {
            readSocket()
        } else {
            finishReading()
        }
        updateInterest()
    }

    // MARK: Fair scheduling

    /// Whether input may be handled now. If not, the loop calls `takeTurn` later.
    func claimTurn() -> Bool {
        if settings.yieldsWhenBusy, !isPostponed, loop.isBusy { postpone() }
        return !isPostponed
    }

    private func postpone() {
        isPostponed = true
        updateInterest()
        loop.postpone(self)
    }

    func takeTurn() {
        isPostponed = false
        if deliversInput, !isInputBlocked { readSocket() }
        updateInterest()
    }

    // MARK: Large frames

    /// Whether the next frame may be received: false while a large frame waits for memory from `receiveMemory`.
    private func mayReceiveFrame() -> Bool {
        guard assembler.bufferedBytes > 0, let receiveMemory, let length = assembler.largeFrame else { return true }
        if largeFrame == .none {
            largeFrame = receiveMemory.claim(length, for: self) ? .arriving : .waiting
            if largeFrame == .waiting { updateInterest() }
        }
        return largeFrame == .arriving
    }

    /// Takes the memory for large frames from `memory` from now on, also for a frame that is under way.
    package func replaceReceiveMemory(_ memory: ReceiveMemory) {
        guard receiveMemory !== memory else { return }
        let wasWaiting = largeFrame == .waiting
        endLargeFrame()
        receiveMemory = memory
        if wasWaiting { updateInterest() }
    }

    func memoryArrived() {
        largeFrame = .arriving
        updateInterest()
    }

    func endLargeFrame() {
        guard largeFrame != .none else { return }
        largeFrame = .none
        receiveMemory?.release(self)
    }
}
