#pragma once
/// The chat's logins: JSON Web Tokens (RFC 7519) that all nodes sign and check with one key.

#include <understudy/app.hpp>
#include <understudy/config_reader.hpp>

#include <jwt.h>
#include <nlohmann/json.hpp>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "apps/samples/chat/chat.capnp.h"

namespace chat_rooms {

namespace us = understudy;

using token_ptr = std::unique_ptr<jwt_t, decltype(&jwt_free)>;
using std::chrono::system_clock;

/// The name of this service in the claim `aud`.
inline constexpr const char* audience = "chat";

inline const unsigned char* bytes_of(const std::string& key) {
  return reinterpret_cast<const unsigned char*>(key.data());
}

/// Returns a token for the user `name` that is valid for `lifetime`.
inline std::string sign(const char* name, std::chrono::seconds lifetime, const std::string& key) {
  jwt_t* created = nullptr;
  if (jwt_new(&created) != 0) throw std::bad_alloc{};
  const token_ptr token{created, jwt_free};
  jwt_add_grant(created, "sub", name);
  jwt_add_grant(created, "aud", audience);
  jwt_add_grant_int(created, "exp", system_clock::to_time_t(system_clock::now() + lifetime));
  jwt_set_alg(created, JWT_ALG_HS256, bytes_of(key), static_cast<int>(key.size()));
  const std::unique_ptr<char, decltype(&std::free)> text{jwt_encode_str(created), std::free};
  if (!text) throw std::bad_alloc{};
  return text.get();
}

/// Returns true if `token` is meant for this service, and is valid already (RFC 7519, 4.1.3 and
/// 4.1.5). jwt_decode() checks only the signature.
inline bool is_usable_here(jwt_t* token) {
  const std::unique_ptr<char, decltype(&std::free)> text{jwt_get_grants_json(token, nullptr),
                                                         std::free};
  if (!text) throw std::bad_alloc{};
  const auto claims = nlohmann::json::parse(text.get());

  // Iterating over a single name yields that name, as for a list of names.
  const auto audiences = claims.value("aud", nlohmann::json(audience));
  if (audiences.is_object()) return false;
  if (std::find(audiences.begin(), audiences.end(), audience) == audiences.end()) return false;
  const auto start = claims.value("nbf", nlohmann::json(0));
  return start.is_number() && start <= system_clock::to_time_t(system_clock::now());
}

/// Returns the user of the token `text`. The node checks the time of expiry.
inline us::principal verify(const std::string& text, const std::string& key) {
  jwt_t* decoded = nullptr;
  const int error = jwt_decode(&decoded, text.c_str(), bytes_of(key), static_cast<int>(key.size()));
  const token_ptr token{decoded, jwt_free};
  // The token names its own algorithm, which may be "none".
  const bool is_signed = error == 0 && jwt_get_alg(decoded) == JWT_ALG_HS256;
  const char* name = is_signed && is_usable_here(decoded) ? jwt_get_grant(decoded, "sub") : nullptr;
  const bool is_name = name != nullptr && *name != '\0' && std::strchr(name, ',') == nullptr;
  if (!is_name) throw us::forbidden{"the token is invalid; log in again", "invalid_token"};
  // The clock ends in the year 2262, and some tokens last until 9999.
  const long last = system_clock::to_time_t(system_clock::time_point::max());
  const long expiry = std::clamp(jwt_get_grant_int(decoded, "exp"), 0L, last);
  return {.name = name, .expires_at = system_clock::from_time_t(expiry)};
}

/// Takes the token from a header, or from a cookie, because a browser's EventSource sets no header.
inline std::optional<us::principal> authenticate(const us::request_headers& headers,
                                                 const std::string& key) {
  auto token = headers.bearer_token();
  if (!token) token = headers.cookie("token");
  if (!token || key.empty()) return std::nullopt;
  return verify(std::string{*token}, key);
}

inline bool is_demo_key(const std::string& key) {
  return key.starts_with("only for this demo");
}

/// Gives anybody a token for any name, and therefore works only in the demo. A real site checks a
/// password here, in a job, or leaves the tokens to an identity provider.
struct reception : us::actor {
  using requests = us::list<LogIn>;
  std::string key;

  explicit reception(std::string own_key) : key(std::move(own_key)) {}

  void on(LogIn::Reader login, Token::Builder out) {
    if (key.empty()) throw us::rejected{"this chat has no logins; set key in [login]"};
    if (!is_demo_key(key)) throw us::forbidden{"get a token from the site's identity provider"};
    const std::string_view name = login.getName().cStr();
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0; };
    if (name.empty() || name.size() > 32 || !std::ranges::all_of(name, is_plain))
      throw us::rejected{"a name has 1 to 32 letters and digits"};
    out.setToken(sign(login.getName().cStr(), std::chrono::hours{1}, key));
  }
};

/// Returns true if no other machine can reach the page of `node`.
inline bool is_local(const us::node_config& node) {
  const auto page = node.frontends.find("http");
  return page == node.frontends.end() || page->second.is_loopback();
}

/// Returns the `key` of the table `[login]`, or an empty string if there is no such table.
inline std::string read_key(const us::toml_reader& file, const us::cluster_config& cluster) {
  const auto login = file.table("login");
  if (!login) return {};
  login->allow_only({"key"});
  const auto key = login->with_variables().string("key");
  if (key.size() < 32) login->fail("key", "must have at least 32 bytes");
  if (is_demo_key(key) && !std::ranges::all_of(cluster.nodes, is_local))
    login->fail("key", "is public, so it needs `http` on loopback; write \"${CHAT_KEY}\" here");
  return key;
}

}  // namespace chat_rooms
