#include "actors/multi_writer/snapshot_transfer.hpp"

#include "messages/text.hpp"

#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr duration retry_interval = 500ms;
constexpr duration transfer_timeout = 5s;

}  // namespace

snapshot_transfer::cursor snapshot_transfer::read(message::RecordsSnapshotCursor::Reader from) {
  return {from.getSlot(),
          {from.getLogNext()},
          {from.getLogEnd()},
          from.getInstallCount(),
          from.getIncarnation()};
}

void snapshot_transfer::fill(message::RecordsSnapshotCursor::Builder to, const cursor& from) {
  to.setSlot(from.slot);
  to.setLogNext(from.next.value);
  to.setLogEnd(from.end.value);
  to.setInstallCount(from.install_count);
  to.setIncarnation(from.incarnation);
}

// -- giving

void snapshot_transfer::handle_request(message::RecordsSnapshotRequest::Reader request,
                                       const sender& to) {
  if (!store_.log().is_initialized()) return;
  store_.flush_batch();
  auto position = read(request.getCursor());
  const bool resumes = position.incarnation == incarnation_ &&
                       position.install_count == store_.log().install_count() &&
                       position.next >= store_.log().changes().first_index() &&
                       position.slot < state::slot_count &&
                       position.end <= store_.log().next_index();
  if (!resumes)
    position = {0, store_.log().next_index(), {}, store_.log().install_count(), incarnation_};
  compactor_.pin(position.next);
  if (!position.end.is_none()) return send_log_entries(position, request.getRequestId(), to);
  std::vector<std::string> chunks(1);
  position.slot =
      store_.write_chunk(log_record_type::received_chunk, position.slot, chunks.front());
  if (position.slot == 0) position.end = store_.log().next_index();
  send_chunk(to, request.getRequestId(), chunks, position, !resumes);
}

void snapshot_transfer::send_log_entries(const cursor& from, std::uint64_t request_id,
                                         const sender& to) {
  store_.log().read(from.next, group_.limits.chunk_bytes,
                    [this, from, request_id, to](result<std::vector<log_entry>> read) {
                      if (!read || read->empty())
                        return;  // the log has forgotten them: asked again, it says so
                      auto position = from;
                      std::vector<std::string> chunks;
                      for (const auto& each : *read) {
                        if (each.index >= position.end) break;
                        position.next = each.index.next();
                        if (record_type_of(*each.bytes) != log_record_type::entry_batch) continue;
                        chunks.emplace_back(1, static_cast<char>(log_record_type::received_batch));
                        chunks.back() += *each.bytes;
                      }
                      send_chunk(to, request_id, chunks, position, false);
                    });
}

void snapshot_transfer::send_chunk(const sender& to, std::uint64_t request_id,
                                   const std::vector<std::string>& chunks, const cursor& next,
                                   bool is_first) {
  std::size_t bytes = 0;
  for (const auto& each : chunks) bytes += each.size() + 16;
  (void)self_.send_frame<message::RecordsSnapshotChunk>(
      to.reply_address(), {},
      [&](message::RecordsSnapshotChunk::Builder chunk) {
        chunk.setRequestId(request_id);
        auto list = chunk.initLogRecords(static_cast<unsigned>(chunks.size()));
        for (unsigned i = 0; i < list.size(); ++i) list.set(i, data_of(chunks[i]));
        fill(chunk.initNextCursor(), next);
        chunk.setFirst(is_first);
        chunk.setLast(!next.end.is_none() && next.next >= next.end);
      },
      32 + bytes / 8);
}

// -- taking

void snapshot_transfer::fetch(node_id from) {
  const auto now = self_.now();
  if (!source_.is_none() && now - last_contact_ >= transfer_timeout) source_ = {};
  if (source_.is_none()) {
    source_ = from;
    cursor_ = {};
    ++request_id_;
    last_contact_ = now;
    chunks_.clear();
    bytes_ = 0;
    request_chunk();
  } else if (now - requested_at_ >= retry_interval) {
    request_chunk();
  }
}

void snapshot_transfer::request_chunk() {
  requested_at_ = self_.now();
  (void)self_.send_frame<message::RecordsSnapshotRequest>({source_, self_.key()}, {},
                                                          [this](auto request) {
                                                            request.setRequestId(request_id_);
                                                            fill(request.initCursor(), cursor_);
                                                          });
}

bool snapshot_transfer::handle_chunk(message::RecordsSnapshotChunk::Reader chunk,
                                     const sender& from) {
  if (source_.is_none() || from.node != source_ || chunk.getRequestId() != request_id_)
    return false;
  last_contact_ = self_.now();
  if (chunk.getFirst()) {
    chunks_.clear();
    bytes_ = 0;
  }
  for (const auto each : chunk.getLogRecords()) {
    chunks_.push_back(std::make_shared<const std::string>(text_of(each)));
    bytes_ += each.size();
  }
  cursor_ = read(chunk.getNextCursor());
  ++request_id_;  // a second answer to the same question is dropped
  if (!chunk.getLast()) {
    request_chunk();
    return false;
  }
  source_ = {};
  return true;
}

}  // namespace understudy::multi_writer
