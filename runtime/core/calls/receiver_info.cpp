#include "runtime/core/calls/receiver_info.hpp"

#include <understudy/service.hpp>

#include "runtime/core/strings.hpp"

#include <cxxabi.h>

#include <algorithm>
#include <cstdlib>
#include <memory>

namespace understudy::detail {

namespace {

/// Checks that each of `parts` has a name of its own. `noun` names their kind in the error.
template <class Part>
status check_unique_names(const receiver_info& receiver, const std::string& noun,
                          const std::vector<Part>& parts) {
  for (const auto& each : parts)
    if (each.name.empty() || std::ranges::count(parts, each.name, &Part::name) > 1)
      return failure{errc::invalid_config, receiver.name + " has a " + noun +
                                               " with the empty or repeated name \"" + each.name +
                                               "\": give each " + noun + " its own name"};
  return done{};
}

}  // namespace

const handler_info* receiver_info::find(std::uint64_t type, bool is_answer) const {
  for (const auto& each : handlers)
    if (each.is_answer == is_answer && each.type() == type) return &each;
  return nullptr;
}

const handler_info* receiver_info::find_public(std::string_view request) const {
  for (const auto& each : handlers)
    if (each.is_public && each.request.getShortDisplayName().cStr() == request) return &each;
  return nullptr;
}

const step_info* receiver_info::find_step(std::string_view stored_name) const {
  const auto found = std::ranges::find(steps, stored_name, &step_info::stored_name);
  return found == steps.end() ? nullptr : &*found;
}

void require_access(const handler_info& handler, invocation& run, const principal& caller) {
  if (!handler.allow(run, caller)) throw forbidden{};
}

std::string class_name(std::string_view class_id) {
  const std::string mangled{class_id};
  const std::unique_ptr<char, void (*)(void*)> readable{
      abi::__cxa_demangle(mangled.c_str(), nullptr, nullptr, nullptr), std::free};
  const std::string name = readable ? readable.get() : mangled;

  // Drop the namespaces and the enclosing classes, but not those in the arguments of a template.
  const auto scope_end = name.rfind("::", name.ends_with('>') ? name.find('<') : name.size());
  return scope_end == std::string::npos ? name : name.substr(scope_end + 2);
}

std::string actor_address_error(const std::string& name, std::string_view class_id,
                                bool is_singleton) {
  const auto reference = "ref<" + class_name(class_id) + ">";
  if (is_singleton)
    return name + " is a singleton: call it through " + reference + "{}, without a key";
  return name + " runs on each node: call it through " + reference +
         "{}, or name the node, as in " + reference + "{\"a\"}";
}

status validate_parts(const receiver_info& receiver) {
  for (const auto& step : receiver.steps) {
    if (step.is_final && step.undo)
      return failure{errc::invalid_config,
                     "the final step \"" + step.name + "\" of " + receiver.name +
                         " has an undo, which would never run: remove the undo or as_final()"};
  }

  // Stored flows name their step by its first name, so no other step may take that name.
  for (const auto& each : receiver.steps) {
    const bool is_renamed = each.stored_name != each.name;
    const bool is_repeated =
        std::ranges::count(receiver.steps, each.stored_name, &step_info::stored_name) > 1;
    if (is_renamed && (each.stored_name.empty() || is_repeated))
      return failure{errc::invalid_config,
                     receiver.name + " has a step with the empty or repeated former name \"" +
                         each.stored_name + "\": a name in formerly() stays reserved for its step"};
  }

  if (auto unique = check_unique_names(receiver, "table", receiver.tables); !unique) return unique;
  return check_unique_names(receiver, "step", receiver.steps);
}

status validate_receivers(const std::vector<receiver_info>& receivers) {
  for (const auto& receiver : receivers) {
    if (!is_plain_name(receiver.name, "-_"))
      return failure{errc::invalid_config,
                     "the name \"" + receiver.name + "\" of the class " +
                         class_name(receiver.class_id) +
                         " is invalid: use lowercase letters, digits, '-' and '_'"};
    if (std::ranges::count(receivers, receiver.name, &receiver_info::name) > 1)
      return failure{errc::invalid_config, "two classes are named \"" + receiver.name +
                                               "\": give each class its own name"};
    if (auto valid = validate_parts(receiver); !valid) return valid;

    // A search finds the first match, so finding another handler reveals a duplicate.
    for (const auto& handler : receiver.handlers) {
      if (receiver.find(handler.type(), handler.is_answer) != &handler)
        return failure{errc::invalid_config, receiver.name + " lists " + handler.name() +
                                                 " twice in `requests` and `messages`: remove one"};
      if (handler.is_public && receiver.find_public(handler.name()) != &handler)
        return failure{errc::invalid_config,
                       receiver.name + " has two requests named " + handler.name() +
                           ", but JSON calls identify a request by name: rename one"};
    }
  }
  return done{};
}

}  // namespace understudy::detail
