#include "actors/multi_writer/records_transfer.hpp"

#include "messages/text.hpp"

#include <utility>

namespace us::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr duration ask_again_after = 500ms;
constexpr duration give_up_after = 5s;

}  // namespace

records_transfer::place records_transfer::read(message::RecordsPlace::Reader from) {
  return {from.getSlot(), {from.getLogNext()}, {from.getLogEnd()}, from.getTaken(), from.getRun()};
}

void records_transfer::fill(message::RecordsPlace::Builder to, const place& from) {
  to.setSlot(from.slot);
  to.setLogNext(from.next.value);
  to.setLogEnd(from.end.value);
  to.setTaken(from.taken);
  to.setRun(from.run);
}

// -- giving

void records_transfer::give(message::RecordsWanted::Reader wanted, const sender& to) {
  if (!store_.begun()) return;
  (void)store_.flush_batch();
  auto at = read(wanted.getPlace());
  const bool goes_on = at.run == run_ && at.taken == store_.records_taken() &&
                       at.next >= store_.log().first_index() && at.slot < state::slots &&
                       at.end <= store_.next_index();
  if (!goes_on) at = {0, store_.next_index(), {}, store_.records_taken(), run_};
  store_.keep(at.next);
  if (!at.end.none()) return give_entries(at, wanted.getNumber(), to);
  std::vector<std::string> chunks(1);
  at.slot = store_.copy_for_other(at.slot, chunks.front());
  if (at.slot == 0) at.end = store_.next_index();
  send_chunk(to, wanted.getNumber(), chunks, at, !goes_on);
}

void records_transfer::give_entries(const place& from, std::uint64_t number, const sender& to) {
  store_.read(from.next, group_.limits.chunk_bytes,
              [this, from, number, to](result<std::vector<log_entry>> read) {
                if (!read || read->empty())
                  return;  // the log has forgotten them: asked again, it says so
                auto at = from;
                std::vector<std::string> chunks;
                for (const auto& each : *read) {
                  if (each.index >= at.end) break;
                  at.next = each.index.next();
                  if (record_type_of(*each.bytes) != log_record_type::bundle) continue;
                  chunks.emplace_back(1, static_cast<char>(log_record_type::received_bundle));
                  chunks.back() += *each.bytes;
                }
                send_chunk(to, number, chunks, at, false);
              });
}

void records_transfer::send_chunk(const sender& to, std::uint64_t number,
                              const std::vector<std::string>& chunks, const place& next, bool is_first) {
  std::size_t bytes = 0;
  for (const auto& each : chunks) bytes += each.size() + 16;
  (void)self_.send_frame<message::RecordsSnapshotChunk>(
      to.where(), {},
      [&](message::RecordsSnapshotChunk::Builder chunk) {
        chunk.setNumber(number);
        auto list = chunk.initLogRecords(static_cast<unsigned>(chunks.size()));
        for (unsigned i = 0; i < list.size(); ++i) list.set(i, data_of(chunks[i]));
        fill(chunk.initNext(), next);
        chunk.setFirst(is_first);
        chunk.setWhole(!next.end.none() && next.next >= next.end);
      },
      32 + bytes / 8);
}

// -- taking

void records_transfer::fetch(node_id from) {
  const auto now = self_.now();
  if (!from_.none() && now - heard_ >= give_up_after) from_ = {};
  if (from_.none()) {
    from_ = from;
    next_ = {};
    ++number_;
    heard_ = now;
    chunks_.clear();
    bytes_ = 0;
    ask();
  } else if (now - asked_ >= ask_again_after) {
    ask();
  }
}

void records_transfer::ask() {
  asked_ = self_.now();
  (void)self_.send_frame<message::RecordsWanted>({from_, self_.key()}, {}, [this](auto wanted) {
    wanted.setNumber(number_);
    fill(wanted.initPlace(), next_);
  });
}

bool records_transfer::take(message::RecordsSnapshotChunk::Reader chunk, const sender& from) {
  if (from_.none() || from.node != from_ || chunk.getNumber() != number_) return false;
  heard_ = self_.now();
  if (chunk.getFirst()) {
    chunks_.clear();
    bytes_ = 0;
  }
  for (const auto each : chunk.getLogRecords()) {
    chunks_.push_back(std::make_shared<const std::string>(text_of(each)));
    bytes_ += each.size();
  }
  next_ = read(chunk.getNext());
  ++number_;  // a second answer to the same question is dropped
  if (!chunk.getWhole()) {
    ask();
    return false;
  }
  from_ = {};
  return true;
}

}  // namespace us::multi_writer
