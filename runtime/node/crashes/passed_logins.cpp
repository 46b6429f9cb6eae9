#include "runtime/node/crashes/passed_logins.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/ports/whole_file.hpp"

#include <span>

namespace understudy {

namespace {

constexpr const char* passed_logins_file = "passed-logins.cache";
constexpr std::size_t login_hash_bytes = sizeof(std::uint64_t);

}  // namespace

passed_logins::passed_logins(std::shared_ptr<disk> storage, std::shared_ptr<executor> writer)
    : slots_(slot_count), disk_(std::move(storage)), executor_(std::move(writer)) {
  auto stored = read_whole_file(*disk_, passed_logins_file, slot_count * login_hash_bytes);
  if (!stored) return;
  for (std::size_t i = 0; i < stored->size() / login_hash_bytes; ++i)
    slots_[i] = get_u64(stored->data() + i * login_hash_bytes);
}

void passed_logins::add(std::uint64_t hash) {
  if (contains(hash) || *queued_writes_ >= queued_writes_max) return;
  const auto slot = hash % slot_count;
  slots_[slot] = hash;

  ++*queued_writes_;
  const auto write = [storage = disk_, queued = queued_writes_, slot, hash] {
    if (const auto opened = storage->open(passed_logins_file, open_mode::create))
      (void)(*opened)->write_at(slot * login_hash_bytes, std::as_bytes(std::span{&hash, 1}));
    --*queued;
  };
  executor_->run(lane::sync, write, {}, {});
}

}  // namespace understudy
