#include "tests/actors/replication/multi_writer/crdt/vectors/replica.hpp"

#include <stdexcept>

namespace understudy::test::vectors {
namespace {

namespace versions = understudy::crdt;

template <class T>
T must(understudy::result<T> value) {
  if (!value) throw std::runtime_error{value.error().text};
  return std::move(*value);
}

std::string encode_single_entry(const versions::entry& only) {
  std::string batch;
  versions::entry_batch_writer{batch}.add(only);
  return batch;
}

}  // namespace

void replica::write(const versions::request_view& changed, std::int64_t now_ms) {
  const versions::dot id{origin_, records_.applied()[origin_] + 1};
  clock_.observe(records_.latest_timestamp());
  receive(encode_single_entry(
      {id, clock_.next(now_ms), name_, records_.applied(), changed.changes(id), {}}));
}

void replica::write_for(versions::origin_id origin, const versions::version_vector& seen,
                        const versions::change& value, std::int64_t now_ms) {
  clock_.observe(records_.latest_timestamp());
  receive(encode_single_entry(
      {{origin, seen[origin] + 1}, clock_.next(now_ms), name_, seen, {value}, {}}));
}

void replica::sync_from(const replica& other, bool own_only) {
  for (const auto& batch : other.log_) {
    versions::entry read;
    if (must(versions::entry_batch_reader{batch}.next(read)) &&
        (!own_only || read.id.origin == other.origin_))
      receive(batch);
  }
}

void replica::receive(std::string batch) {
  causal_buffer_.push_back(std::move(batch));
  for (bool more = true; more;) {
    more = false;
    for (auto at = causal_buffer_.begin(); at != causal_buffer_.end();) {
      const auto outcome = apply(*at);
      if (outcome == versions::apply_outcome::applied) log_.push_back(*at);
      more = more || outcome == versions::apply_outcome::applied;
      at = outcome == versions::apply_outcome::missing_dependencies ? at + 1
                                                                    : causal_buffer_.erase(at);
    }
  }
}

versions::apply_outcome replica::apply(const std::string& batch) {
  versions::entry read;
  (void)must(versions::entry_batch_reader{batch}.next(read));
  return must(records_.apply(read));
}

}  // namespace understudy::test::vectors
