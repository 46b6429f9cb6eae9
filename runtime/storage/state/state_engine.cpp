#include "runtime/storage/state/state_engine.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/storage/state/memory_state.hpp"

#include <fmt/format.h>

namespace understudy {

namespace {

/// A state in memory leaves nothing on the disk, so this engine can only create one. A snapshot
/// that names a database means that the operator has changed the engine.
class memory_state_engine final : public state_engine {
 public:
  std::string_view name() const override { return "memory"; }
  result<std::unique_ptr<state>> create(const state_location&, std::uint64_t) const override {
    return make_memory_state();
  }
  result<std::unique_ptr<state>> open(const state_location& location,
                                      const store_name& store) const override {
    return engine_mismatch_error(location, store, name());
  }
  result<entry_id> read_applied(const state_location& location,
                                std::uint64_t number) const override {
    return failure{errc::invalid_config,
                   state_directory(location, number) + ": state = \"memory\" reads no database"};
  }
};

/// Removes the directory of one state, which has no subdirectories.
status remove_all(disk& storage, const std::string& directory) {
  auto files = storage.list(directory);
  if (!files) return files.error();
  for (const auto& file : *files)
    if (auto removed = storage.remove(directory + "/" + file); !removed) return removed;
  return storage.remove(directory);
}

}  // namespace

engine_ptr memory_engine() {
  // Never destroyed, so that it stays valid while the process exits.
  static const auto& engine = *new engine_ptr(std::make_shared<memory_state_engine>());
  return engine;
}

std::string state_directory(const state_location& location, std::uint64_t number) {
  return fmt::format("{}/{:016x}", location.directory, number);
}

result<std::vector<std::uint64_t>> list_states(const state_location& location) {
  const auto names = location.storage->list(location.directory);
  if (!names) return names.error();
  std::vector<std::uint64_t> numbers;
  for (const auto& name : *names)
    if (const auto number = parse_number<std::uint64_t, 16>(name)) numbers.push_back(*number);
  return numbers;
}

status remove_state(const state_location& location, std::uint64_t number) {
  return remove_all(*location.storage, state_directory(location, number));
}

status remove_states_except(const state_location& location, std::uint64_t kept_number) {
  auto names = location.storage->list(location.directory);
  if (!names) return names.error();

  // The other states were replaced, or a crash has interrupted their creation.
  for (const auto& name : *names) {
    const auto path = location.directory + "/" + name;
    if (kept_number != 0 && path == state_directory(location, kept_number)) continue;
    if (auto removed = remove_all(*location.storage, path); !removed) return removed;
  }

  // One sync makes all removals durable. An empty directory may not even exist.
  return names->empty() ? status{done{}} : location.storage->sync_directory(location.directory);
}

failure engine_mismatch_error(const state_location& location, const store_name& store,
                              std::string_view configured_engine) {
  return {errc::invalid_config,
          location.directory + ": the records were stored with state = \"" + store.engine +
              "\", but the service is configured with \"" + std::string{configured_engine} +
              "\"; set state = \"" + store.engine +
              "\" again, or empty this node's data directory, so that the node is rebuilt from the "
              "other replicas"};
}

}  // namespace understudy
