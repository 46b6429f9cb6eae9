#include "runtime/supervision/child_registry.hpp"

namespace understudy {

caf::actor child_registry::find(std::string_view name) const {
  std::lock_guard lock{mutex_};
  auto it = children_.find(name);
  return it == children_.end() ? caf::actor{} : it->second.actor;
}

std::uint64_t child_registry::start_count(std::string_view name) const {
  std::lock_guard lock{mutex_};
  auto it = children_.find(name);
  return it == children_.end() ? 0 : it->second.start_count;
}

void child_registry::set(std::string_view name, caf::actor actor) {
  std::lock_guard lock{mutex_};
  auto& child = children_[std::string{name}];
  child.actor = std::move(actor);
  ++child.start_count;
}

void child_registry::clear(std::string_view name) {
  std::lock_guard lock{mutex_};
  auto it = children_.find(name);
  if (it != children_.end()) it->second.actor = nullptr;
}

void child_registry::kill_all() {
  std::vector<caf::actor> running;
  {
    std::lock_guard lock{mutex_};
    for (auto& [name, child] : children_)
      if (child.actor) running.push_back(std::move(child.actor));
  }
  for (const auto& actor : running) kill_now(actor);
}

}  // namespace understudy
