#pragma once
/// Pure functions that interpret a stored message::Flow for one version of the program.

#include "runtime/core/calls/receiver_info.hpp"

#include <string>
#include <vector>

#include "messages/entity.capnp.h"

namespace understudy::entities {

/// Starts the failure of a dead letter that only reports an abandoned flow, and cannot be replayed.
inline constexpr const char* abandoned_flow_text = "the flow is abandoned without undoing";

/// Returns true if `flow` has started and has not ended.
bool is_unfinished(message::Flow::Reader flow);
/// Returns the step that an unfinished flow is running or undoing, or has dealt with last.
message::Flow::Step::Reader current_step_of(message::Flow::Reader flow);
/// Returns true if `entity` lacks the step `stored_name`, or with `needs_undo` its undo.
bool lacks_step(const detail::receiver_info& entity, std::string_view stored_name, bool needs_undo);
/// Returns the stored name of a step that `flow` may still have to undo and that `entity` lacks, or
/// an empty string. This version of the program cannot continue such a flow.
std::string find_unknown_step(const detail::receiver_info& entity, message::Flow::Reader flow);
/// Explains a result of find_unknown_step(). The text follows the name of the entity.
std::string unknown_step_text(const std::string& step);
/// Returns the name that this version of the program gives to the step `stored_name`.
std::string shown_step_name(const detail::receiver_info& entity, std::string_view stored_name);

}  // namespace understudy::entities
