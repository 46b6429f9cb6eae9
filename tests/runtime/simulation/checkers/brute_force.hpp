#pragma once
/// Checks linearizability directly from the definition, by trying every order of the operations.
/// Suitable only for tiny histories.

#include "runtime/simulation/checkers/models/object_model.hpp"

#include <algorithm>
#include <vector>

namespace understudy::checkers::test {

template <class Model>
class brute_force {
 public:
  brute_force(const history& h, const Model& model) : model_(model) {
    for (const auto& o : h.operations())
      if (o.outcome != operation_outcome::failed || o.f == "cas") remaining_.push_back(&o);
  }

  bool linearizable() { return search_from(model_.initial()); }

 private:
  /// Returns true if no remaining operation completed before `o` was invoked.
  bool may_be_next(const operation& o) const {
    return std::ranges::none_of(
        remaining_, [&](const operation* other) { return other->completed_at < o.invoked_at; });
  }

  bool search_from(const typename Model::state& now) {
    if (std::ranges::all_of(remaining_,
                            [](const operation* o) { return o->completed_at == operation::never; }))
      return true;
    for (std::size_t at = 0; at < remaining_.size(); ++at) {
      const auto* o = remaining_[at];
      const auto next = may_be_next(*o) ? model_.step(now, *o) : std::nullopt;
      if (!next) continue;
      remaining_.erase(remaining_.begin() + static_cast<std::ptrdiff_t>(at));
      const bool found = search_from(*next);
      remaining_.insert(remaining_.begin() + static_cast<std::ptrdiff_t>(at), o);
      if (found) return true;
    }
    return false;
  }

  const Model& model_;
  std::vector<const operation*> remaining_;
};

}  // namespace understudy::checkers::test
