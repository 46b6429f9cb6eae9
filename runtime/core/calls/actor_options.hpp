#pragma once
/// The rule for the options of a call to a plain actor, which all kinds of caller share.

#include <understudy/options.hpp>
#include <understudy/service.hpp>

namespace understudy::detail {

/// Throws `rejected` if `options` has a setting that needs a replicated state. If such a setting
/// were ignored, a retry with an idempotency key would run the handler twice.
inline void check_actor_options(const submit_options& options) {
  const char* unsupported = options.idempotency_key != 0     ? "idempotency_key"
                            : options.if_match != 0          ? "if_match"
                            : options.acknowledge            ? "acknowledge"
                            : options.read_only              ? "read_only"
                            : options.reads != read_policy{} ? "reads"
                                                             : nullptr;
  if (unsupported != nullptr)
    throw rejected{std::string{"a plain actor is not replicated: omit "} + unsupported};
}

}  // namespace understudy::detail
