#include "tests/vectors/replica.hpp"

#include <stdexcept>

namespace understudy::test::vectors {
namespace {

namespace versions = understudy::crdt;

template <class T>
T must(understudy::result<T> made) {
  if (!made) throw std::runtime_error{made.error().text};
  return std::move(*made);
}

std::string bundle_of(const versions::entry& only) {
  std::string bundle;
  versions::entry_batch_writer{bundle}.add(only);
  return bundle;
}

}  // namespace

void replica::write(const versions::request_view& changed, std::int64_t now_ms) {
  const versions::dot id{origin_, records_.applied()[origin_] + 1};
  clock_.observe(records_.latest_timestamp());
  take(bundle_of({id, clock_.next(now_ms), name_, records_.applied(), changed.changes(id), {}}));
}

void replica::write_for(versions::origin_id origin, const versions::version_vector& seen,
                        const versions::change& made, std::int64_t now_ms) {
  clock_.observe(records_.latest_timestamp());
  take(bundle_of({{origin, seen[origin] + 1}, clock_.next(now_ms), name_, seen, {made}, {}}));
}

void replica::hear(const replica& other, bool own_only) {
  for (const auto& bundle : other.log_) {
    versions::entry read;
    if (must(versions::entry_batch_reader{bundle}.next(read)) &&
        (!own_only || read.id.origin == other.origin_))
      take(bundle);
  }
}

void replica::take(std::string bundle) {
  early_.push_back(std::move(bundle));
  for (bool more = true; more;) {
    more = false;
    for (auto at = early_.begin(); at != early_.end();) {
      const auto became = apply(*at);
      if (became == versions::apply_outcome::applied) log_.push_back(*at);
      more = more || became == versions::apply_outcome::applied;
      at = became == versions::apply_outcome::missing_dependencies ? at + 1 : early_.erase(at);
    }
  }
}

versions::apply_outcome replica::apply(const std::string& bundle) {
  versions::entry read;
  (void)must(versions::entry_batch_reader{bundle}.next(read));
  return must(records_.apply(read));
}

}  // namespace understudy::test::vectors
