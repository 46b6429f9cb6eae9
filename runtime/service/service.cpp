#include "runtime/service/service.hpp"

#include <mutex>
#include <set>

namespace us {

/// Kept for ever: threads that outlive the service may name it in the log. There are few.
const char* service::label(const std::string& what) const {
  static std::mutex mutex;
  static auto& all = *new std::set<std::string>;
  std::lock_guard lock{mutex};
  return all.insert(what + " of " + name_).first->c_str();
}

const service::request_type* service::find(std::uint64_t type) const {
  for (const auto& request : requests_)
    if (request.id == type) return &request;
  return nullptr;
}

const service::request_type* service::find(std::string_view name) const {
  for (const auto& request : requests_) {
    std::string_view shown = request.request.getShortDisplayName().cStr();
    if (shown == name) return &request;
  }
  return nullptr;
}

const service::request_type* service::without_place() const {
  for (const auto& request : requests_)
    if (!request.touches) return &request;
  return nullptr;
}

std::string service::mistake() const {
  for (const auto& each : requests_) {
    const std::string_view name = each.request.getShortDisplayName().cStr();
    if (find(each.id) != &each)
      return "service " + name_ + " has two handlers for " + std::string{name} + ": remove one";
    if (find(name) != &each)
      return "service " + name_ + " has two requests named " + std::string{name} +
             ", and JSON has only the name to tell them apart: rename one";
  }
  const auto kinds = kinds_->mistake();
  return kinds.empty() ? kinds : "service " + name_ + ": " + kinds;
}

request_place service::place(std::uint64_t type, capnp::AnyPointer::Reader request,
                             std::uint32_t partitions) const {
  const auto* known = find(type);
  if (partitions <= 1) return {};
  if (known == nullptr) return {.error = "service " + name_ + " has no such request"};
  if (!known->touches) return {.error = "it does not say which records it touches"};
  return place_of(known->touches(request), partitions, decides_);
}

partitioning divided(const service& into, std::uint32_t partitions) {
  partitioning how;
  how.count = std::max(partitions, 1u);
  if (partitions > 1)
    how.place = [into, partitions](std::uint64_t type, capnp::AnyPointer::Reader request) {
      return into.place(type, request, partitions);
    };
  how.series = [into, count = how.count](std::uint64_t type, capnp::AnyPointer::Reader request) {
    const auto* known = into.find(type);
    return known != nullptr && known->series ? known->series(request, count) : nullptr;
  };
  return how;
}

}  // namespace us
