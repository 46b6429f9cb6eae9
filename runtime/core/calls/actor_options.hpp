#pragma once
/// The rule for the options of a call to a plain actor, which all kinds of caller share.

#include <understudy/options.hpp>
#include <understudy/service.hpp>

namespace understudy::detail {

/// Takes the place of a node's name in a call to any instance of an actor. No node has this name.
inline constexpr std::string_view any_node = "any";

/// The reason why any other request is refused if it names an end user.
inline constexpr const char* no_caller_text =
    "only a request to an entity or a plain actor has a caller; omit on_behalf_of";

/// Returns the name of a setting in `options` that needs a replicated state, or null. If such a
/// setting were ignored, a retry with an idempotency key would run the handler twice.
inline const char* find_replication_option(const submit_options& options) {
  if (options.idempotency_key != 0) return "idempotency_key";
  if (options.if_match != 0) return "if_match";
  if (options.acknowledge) return "acknowledge";
  if (options.read_only) return "read_only";
  if (options.reads != read_policy{}) return "reads";
  return nullptr;
}

/// Throws `rejected` if `options` has a setting that needs a replicated state.
inline void check_actor_options(const submit_options& options) {
  if (const char* unsupported = find_replication_option(options))
    throw rejected{std::string{"a plain actor is not replicated: omit "} + unsupported};
}

}  // namespace understudy::detail
