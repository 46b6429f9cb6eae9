#include "actors/node/components.hpp"

#include <fmt/format.h>

#include <string_view>

namespace understudy {

// A weak reference does not make the linker search for a definition, and may remain undefined.
extern "C" [[gnu::weak]] const rocks_component understudy_rocks_component;
extern "C" [[gnu::weak]] const addresses_component understudy_addresses_component;

namespace {

/// Returns the error for the setting `key` of `service`, which needs `component`.
failure missing_component(const cluster_config& config, std::string_view service,
                          std::string_view key, std::string_view component) {
  return failure{errc::invalid_config,
                 fmt::format("{0}: service.{1}.{2}: this program lacks the component {3}; link the "
                             "program with the CMake target understudy::{3}, which "
                             "find_package(understudy REQUIRED COMPONENTS {3}) defines, or change "
                             "the setting",
                             config.file, service, key, component)};
}

}  // namespace

const rocks_component* linked_rocks() {
  return &understudy_rocks_component;
}

const addresses_component* linked_addresses() {
  return &understudy_addresses_component;
}

status validate_components(const cluster_config& config) {
  for (const auto& service : config.services) {
    if (service.state == state_kind::rocksdb && linked_rocks() == nullptr)
      return missing_component(config, service.name, "state", "rocks");
    if (service.addresses && linked_addresses() == nullptr)
      return missing_component(config, service.name, "addresses", "addresses");
  }
  return done{};
}

}  // namespace understudy
