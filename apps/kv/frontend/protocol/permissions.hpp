#pragma once
/// Decides whether a user may execute a Redis command or a transaction. The functions are pure.

#include <understudy/error.hpp>

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/commands/transaction.hpp"
#include "runtime/core/users/user_table.hpp"

#include <span>
#include <string>
#include <string_view>

namespace kv {

/// Checks that `rights` covers the command. The error's text is the reply for the client.
/// `arguments` includes the command's name, and must have a valid count.
understudy::status check_permission(const understudy::user& rights, const command& spec,
                                    std::span<const std::string_view> arguments);
/// Checks that `rights` covers each command and each watched key of `queued`.
understudy::status check_permission(const understudy::user& rights, const transaction& queued);

/// Returns true if the command needs the role `operate`, and is therefore an audit event.
bool is_operator_command(const command& spec, std::span<const std::string_view> arguments);

}  // namespace kv
