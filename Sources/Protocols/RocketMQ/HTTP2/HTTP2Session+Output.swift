import HoldfastBytes
import HoldfastCNghttp2
import HoldfastRocketMQWire

extension HTTP2Session {
    /// Queues a `CallOutput.prefixedFrame`. Output for a call that has ended is dropped.
    package func send(_ frame: ByteSlice) {
        do {
            respond(try CallOutput(frame: frame.dropFirst(4)))
        } catch {
            fatalError("HTTP2Session: the gateway has sent a wrong frame: \(error)")
        }
    }

    /// Removes whole frames for the socket, until they have `limit` bytes or the client's windows are used up.
    package func takeOutput(limit: Int) -> ByteSlice {
        var writer = ByteWriter(capacity: 0)
        while failure == nil, writer.count < limit {
            var bytes: UnsafePointer<UInt8>?
            let count = nghttp2_session_mem_send(library, &bytes)
            check(count)
            if count <= 0 { break }
            writer.bytes(UnsafeRawBufferPointer(start: bytes, count: count))
        }
        return writer.finish()
    }

    /// Returns the connection's last frame, a GOAWAY. It is written here, because the library sends nothing after a
    /// fatal error.
    package func finish(reason: String) -> ByteSlice {
        let text = Array(reason.utf8.prefix(1024))
        var writer = ByteWriter()
        writer.uint32(UInt32(8 + text.count) << 8 | NGHTTP2_GOAWAY.rawValue)
        writer.zeros(5)
        writer.int32(nghttp2_session_get_last_proc_stream_id(library))
        writer.uint32((failure?.code ?? NGHTTP2_NO_ERROR).rawValue)
        writer.bytes(text)
        return writer.finish()
    }

    func respond(_ output: CallOutput) {
        guard failure == nil, let stream = streams[output.stream], stream.trailers == nil else { return }
        if !output.data.isEmpty { stream.output.append(output.data) }
        unsentBytes += output.data.count
        if let status = output.status {
            stream.setResult(status, output.reason)
            dropInput(of: stream)
        }
        if exchange(&stream.hasResponded, with: true) {
            let result = nghttp2_session_resume_data(library, stream.id)
            // This error means that the library is still sending earlier output, and will ask for more.
            if result != NGHTTP2_ERR_INVALID_ARGUMENT.rawValue { check(Int(result)) }
            return
        }
        let headers = [(":status", stream.hasGRPCType ? "200" : "415"), ("content-type", "application/grpc")]
        if stream.output.isEmpty, let trailers = stream.trailers {
            return submit(headers + trailers) { nghttp2_submit_response(library, stream.id, $0, $0.count, nil) }
        }
        var provider = nghttp2_data_provider(source: .init()) { _, id, buffer, size, flags, _, owner in
            var count = 0
            let error = callback(owner) { count = $0.fill(.init(start: buffer, count: size), from: id, flags) }
            return error == 0 ? count : Int(error)
        }
        submit(headers) { nghttp2_submit_response(library, stream.id, $0, $0.count, &provider) }
    }

    /// Fills a DATA frame. Returns its size, or tells the library to wait for more output.
    private func fill(
        _ buffer: UnsafeMutableRawBufferPointer, from id: Int32, _ flags: UnsafeMutablePointer<UInt32>?
    ) -> Int {
        guard let stream = streams[id] else { return Int(NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue) }
        var frame = OutputRawSpan(buffer: buffer, initializedCount: 0)
        while !frame.isFull, let piece = stream.output.popFirst() {
            let part = piece.slice(0, min(piece.count, frame.freeCapacity))
            part.withUnsafeBytes { frame.append(contentsOf: $0) }
            guard part.count < piece.count else { continue }
            // A small rest must not keep a large response in memory: only the rest counts as unsent.
            let rest = piece.dropFirst(part.count)
            stream.output.prepend(rest.count < rest.storage.capacity / 4 ? rest.detached() : rest)
        }
        let count = frame.finalize(for: buffer)
        unsentBytes -= count
        if count > 0 { credit.earn(FrameCredit.progress) }
        guard stream.output.isEmpty, let trailers = stream.trailers else {
            return count > 0 ? count : Int(NGHTTP2_ERR_DEFERRED.rawValue)
        }
        flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue | NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue
        submit(trailers) { nghttp2_submit_trailer(library, id, $0, $0.count) }
        return count
    }

    /// Passes header fields to a function of the library, which copies them.
    private func submit(_ fields: [(String, String)], by function: ([nghttp2_nv]) -> Int32) {
        var writer = ByteWriter()
        for (name, value) in fields {
            writer.text(name)
            writer.text(value)
        }
        var next = writer.storage.base.assumingMemoryBound(to: UInt8.self)
        let list = fields.map { name, value in
            let nameSize = name.utf8.count
            let size = value.utf8.count
            defer { next += nameSize + size }
            return nghttp2_nv(name: next, value: next + nameSize, namelen: nameSize, valuelen: size, flags: 0)
        }
        withExtendedLifetime(writer) { check(Int(function(list))) }
    }
}
