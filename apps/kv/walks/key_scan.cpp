#include "apps/kv/walks/key_scan.hpp"

#include "apps/kv/commands/call.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "runtime/state/state.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

namespace kv {

namespace {

constexpr std::uint32_t side_by_side = 4;  // partitions; one node may lead them all
constexpr std::size_t chunk_bytes = 256u << 10;
// Equals the number of keys that a leader examines in one step of a scan.
constexpr std::string_view keys_at_once = "4096";
constexpr char unreadable[] = "ERR the keys that were found cannot be read";

class series final : public us::paginator {
 public:
  series(std::span<const std::string_view> arguments, key_scan::options how)
      : scan_(arguments, how) {}

  bool next_request(capnp::AnyPointer::Builder request) override {
    const auto scan = scan_.next();
    if (!scan) return false;
    auto into = request.initAs<Command>().initArguments(static_cast<unsigned>(scan->size()));
    for (unsigned at = 0; at < scan->size(); ++at) into.set(at, as_data((*scan)[at]));
    return true;
  }
  void take(capnp::AnyPointer::Reader reply) override { scan_.take(reply.getAs<Reply>()); }
  std::string final_reply() override {
    capnp::MallocMessageBuilder whole;
    scan_.write(whole.initRoot<Reply>());
    return us::to_bytes(whole);
  }

 private:
  key_scan scan_;
};

}  // namespace

key_scan::key_scan(std::span<const std::string_view> arguments, options how)
    : how_(how), random_(same_word(arguments[0], "RANDOMKEY")) {
  if (random_) {
    begun_at_ = how_.chance % (std::uint64_t{how_.partitions} * us::state::slot_count);
    wanted_.push_back(begun_at_);
    return;
  }
  pattern_ = arguments[1];
  while (partitions_begun_ < std::min(side_by_side, how_.partitions))
    wanted_.push_back(std::uint64_t{partitions_begun_++} * us::state::slot_count);
}

std::optional<std::span<const std::string_view>> key_scan::next() {
  if (wanted_.empty()) return std::nullopt;
  cursor_ = std::to_string(wanted_.front());
  wanted_.pop_front();
  ++under_way_;
  scan_ = {"SCAN", cursor_, "COUNT", random_ ? "1" : keys_at_once};
  if (!random_) scan_.insert(scan_.end(), {"MATCH", pattern_});
  return scan_;
}

void key_scan::take(Reply::Reader reply) {
  if (!ended_) read(reply);
  --under_way_;
}

void key_scan::read(Reply::Reader reply) {
  const auto fields = reply.isArray() ? reply.getArray() : capnp::List<Reply>::Reader{};
  const auto cursor =
      fields.size() == 2 ? parse_cursor(as_text(fields[0].getBulk())) : std::nullopt;
  if (!cursor) {
    error_ = reply.isError() ? reply.getError().cStr() : unreadable;
    return end();
  }
  take_keys(fields[1].getArray());
  if (ended_) return;
  random_ ? advance_random(*cursor) : advance(*cursor);
}

void key_scan::fail(std::string error) {
  --under_way_;
  if (!ended_) error_ = std::move(error);
  end();
}

void key_scan::take_keys(capnp::List<Reply>::Reader keys) {
  if (keys.size() == 0) return;
  if (chunks_.empty() || chunks_.back().size() >= chunk_bytes) chunks_.emplace_back();
  auto& chunk = chunks_.back();
  const auto before = chunk.size();
  resp_writer writer{chunk, false};  // the same in both versions
  if (random_) {
    writer.bulk(as_text(keys[static_cast<unsigned>((how_.chance >> 32) % keys.size())].getBulk()));
    return end();
  }
  for (auto key : keys) writer.bulk(as_text(key.getBulk()));
  keys_ += keys.size();
  bytes_ += chunk.size() - before;
  if (bytes_ <= how_.reply_bytes_max) return;
  error_ = "ERR the reply would exceed " + std::to_string(how_.reply_bytes_max) +
           " bytes: ask for fewer keys, or use SCAN";
  end();
}

/// A cursor at a partition's end is the next one's beginning, which is walked through by itself.
void key_scan::advance(std::uint64_t cursor) {
  if (cursor % us::state::slot_count != 0)
    wanted_.push_back(cursor);
  else if (partitions_begun_ < how_.partitions)
    wanted_.push_back(std::uint64_t{partitions_begun_++} * us::state::slot_count);
}

/// Once around, from where it began.
void key_scan::advance_random(std::uint64_t cursor) {
  const bool at_end = cursor == 0;
  const bool around = wrapped_ && (at_end || cursor >= begun_at_);
  if (around || (at_end && begun_at_ == 0)) return end();
  wrapped_ = wrapped_ || at_end;
  wanted_.push_back(cursor);
}

void key_scan::end() {
  ended_ = true;
  wanted_.clear();
  if (!error_.empty()) chunks_.clear();
}

bool key_scan::write_chunk(resp_writer& to) {
  if (!error_.empty()) {
    to.error(error_);
    return false;
  }
  if (!std::exchange(begun_to_write_, true)) {
    if (random_ && chunks_.empty()) to.nil();
    if (!random_) to.array(keys_);
  }
  if (chunks_.empty()) return false;
  to.out().append(chunks_.front());
  bytes_ -= std::min(bytes_, chunks_.front().size());
  chunks_.pop_front();
  return !chunks_.empty();
}

void key_scan::write(Reply::Builder to) const {
  if (!error_.empty()) return to.setError(error_);
  if (random_ && chunks_.empty()) return to.setNil();
  if (bytes_ + keys_ * 24 > limits::reply_bytes) return to.setError(text::reply_too_long);
  auto keys = random_ ? capnp::List<Reply>::Builder{} : to.initArray(static_cast<unsigned>(keys_));
  unsigned at = 0;
  for (std::string_view chunk : chunks_)
    while (!chunk.empty()) {  // as resp_writer::bulk() wrote it
      std::size_t length = 0;
      const auto* begin =
          std::from_chars(chunk.data() + 1, chunk.data() + chunk.size(), length).ptr + 2;
      const auto key = as_data({begin, length});
      random_ ? to.setBulk(key) : keys[at++].setBulk(key);
      chunk.remove_prefix(static_cast<std::size_t>(begin - chunk.data()) + length + 2);
    }
}

std::unique_ptr<us::paginator> key_series(Command::Reader command, std::uint32_t partitions,
                                               std::uint64_t chance) {
  std::vector<std::string_view> arguments;
  for (auto argument : command.getArguments()) arguments.push_back(as_text(argument));
  const auto* what = arguments.empty() ? nullptr : find_command(arguments[0]);
  if (what == nullptr || (what->flags & command::full_scan) == 0 || !what->takes(arguments.size()))
    return nullptr;
  return std::make_unique<series>(arguments,
                                  key_scan::options{partitions, chance, limits::reply_bytes});
}

}  // namespace kv
