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

std::vector<child_registry::child_summary> child_registry::summarize() const {
  std::lock_guard lock{mutex_};
  if (!only_child_.empty()) return {child_summary{only_child_, true}};

  // The map is ordered by name, but the summary by the first attempt to start.
  std::vector<child_summary> all(children_.size());
  for (const auto& [name, child] : children_) {
    const bool is_running = static_cast<bool>(child.actor);
    all[child.position] = {.name = child.kind.empty() ? name : name + ": " + child.kind,
                           .is_running = is_running,
                           .restarts = child.restarts,
                           .last_failure = child.last_failure,
                           .children = is_running ? child.children : nullptr};
  }
  return all;
}

/// The caller must hold `mutex_`.
child_registry::entry& child_registry::find_or_add(std::string_view name) {
  return children_.try_emplace(std::string{name}, entry{children_.size()}).first->second;
}

void child_registry::set(std::string_view name, caf::actor actor,
                         std::shared_ptr<const child_registry> children, std::string_view kind) {
  std::lock_guard lock{mutex_};
  auto& child = find_or_add(name);
  child.actor = std::move(actor);
  child.children = std::move(children);

  // Replacing a replica by a proxy, for example, is a start but no restart.
  const bool is_restart = child.start_count > 0 && child.kind == kind;
  if (is_restart) ++child.restarts;
  ++child.start_count;
  child.kind = kind;
}

void child_registry::show_only(std::string_view name) {
  std::lock_guard lock{mutex_};
  only_child_ = name;
}

void child_registry::record_failure(std::string_view name, std::string reason) {
  std::lock_guard lock{mutex_};
  find_or_add(name).last_failure = std::move(reason);
}

void child_registry::clear(std::string_view name) {
  std::lock_guard lock{mutex_};
  auto it = children_.find(name);
  if (it != children_.end()) it->second.actor = nullptr;
}

void child_registry::kill_all() {
  // Kill without holding the lock, so that a terminating child may still read the registry.
  std::vector<caf::actor> running;
  {
    std::lock_guard lock{mutex_};
    for (auto& [name, child] : children_)
      if (child.actor) running.push_back(std::move(child.actor));
  }
  for (const auto& actor : running) kill_now(actor);
}

}  // namespace understudy
