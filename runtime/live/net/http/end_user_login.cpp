#include "runtime/live/net/http/end_user_login.hpp"

#include <understudy/authenticate.hpp>

#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/crashes/passed_logins.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

std::string_view without_leading_spaces(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

/// Returns the key of the hook's run for `request`. It is a hash of the client's credential, so
/// that a crash parks only that credential, and no report shows it.
std::string key_of_credential(const http_request& request) {
  const request_headers headers{request};
  std::string credential{headers.get("Authorization").value_or("")};
  credential.append("\n").append(headers.get("Cookie").value_or(""));
  // Without these two, the credential may be in any header, such as X-Api-Key.
  if (credential == "\n")
    for (const auto& [name, value] : request.headers) credential.append(name).append(value);
  return fmt::format("{:016x}", key_hash(credential));
}

/// A password could be guessed from its hash, so the cache of passed logins gets none.
bool has_password(const http_request& request) {
  constexpr std::string_view scheme = "Basic ";
  const auto value = request_headers{request}.get("Authorization").value_or("");
  return equals_ignoring_case(value.substr(0, scheme.size()), scheme);
}

/// Returns true if a credential that had passed the hook has crashed it since, as after a bad
/// release. Each further one would then cost a process.
bool has_passed_login_crashed(const node_context& node) {
  return std::ranges::any_of(*node.crashes->pauses(), [&](const crash_pause& each) {
    return each.is_evidence && each.crash.handler == "authenticate" &&
           node.access.passed->contains(each.crash.subject.key);
  });
}

/// Returns the response to `request` after the hook has thrown an exception for `cause`.
http_response refusal_by_hook(const node_context& node, const http_request& request,
                              const rejection& cause) {
  const auto& users = *node.access.users;
  if (cause.reason == message::Reason::FORBIDDEN || cause.reason == message::Reason::FAILED) {
    users.report(denial::login_failed, "http", request.peer);
    return http_failure(403, "rejected", "forbidden", cause.text, cause.code);
  }
  if (cause.reason == message::Reason::UNAVAILABLE) {
    auto response = http_failure(503, "rejected", "unavailable", cause.text);
    response.has_application_text = true;
    return response;
  }
  users.report_failed_hook(request.peer, cause.text);
  return http_failure(500, "rejected", "internalError", "authenticate has thrown an exception");
}

}  // namespace

std::optional<std::string_view> request_headers::get(std::string_view name) const {
  const auto found = request_.headers.find(name);
  if (found == request_.headers.end()) return std::nullopt;
  return found->second;
}

std::optional<std::string_view> request_headers::bearer_token() const {
  constexpr std::string_view scheme = "Bearer ";
  const auto value = get("Authorization").value_or("");
  if (!equals_ignoring_case(value.substr(0, scheme.size()), scheme)) return std::nullopt;
  return without_leading_spaces(value.substr(scheme.size()));
}

std::optional<std::string_view> request_headers::cookie(std::string_view name) const {
  // The header has the form "NAME=VALUE; NAME=VALUE".
  for (auto rest = get("Cookie").value_or(""); !rest.empty();) {
    const auto end = std::min(rest.find(';'), rest.size());
    const auto pair = without_leading_spaces(rest.substr(0, end));
    if (pair.starts_with(name) && pair.substr(name.size()).starts_with('='))
      return pair.substr(name.size() + 1);
    rest.remove_prefix(std::min(end + 1, rest.size()));
  }
  return std::nullopt;
}

std::optional<http_response> identify_end_user(const node_context& node, http_request& request) {
  const auto key = key_of_credential(request);
  const auto work = running_work::of_request("authenticate", key, sender_id_of({}, request.peer));
  auto& passed = *node.access.passed;
  if (const auto parked = check_parked(node, work)) {
    if (parked->reason != message::Reason::PARKED)
      return http_failure(503, "rejected", "overloaded", parked->text());
    // The crashes of other credentials are no evidence against one that has passed the hook.
    if (!passed.contains(work.subject.key) || has_passed_login_crashed(node) ||
        has_key_crashed(node, work.handler, key))
      return http_failure(500, "rejected", "parked", parked->text());
  }

  try {
    const work_scope blamed{*node.ports.crash_recorder, work};
    auto user = node.access.authenticate(request_headers{request});
    if (!user) return std::nullopt;
    if (const auto valid = validate_principal(*user); !valid)
      throw std::invalid_argument{"it has returned an invalid principal: " + valid.error().text};
    if (!has_password(request)) passed.add(work.subject.key);
    request.end_user = std::move(user);
    return std::nullopt;
  } catch (...) {
    return refusal_by_hook(node, request, rejection_from_exception());
  }
}

}  // namespace understudy
