#pragma once
/// Describes a change of the users or the settings for the audit trail. Pure.

#include <string>

namespace understudy {

/// Returns one word such as "add:bob:write,remove:eve". Both texts are users files.
std::string describe_users_change(const std::string& before, const std::string& after);

/// Returns one word such as "service.kv.replicas:5". An empty value means that the key is not set.
std::string describe_settings_change(const std::string& before, const std::string& after);

}  // namespace understudy
