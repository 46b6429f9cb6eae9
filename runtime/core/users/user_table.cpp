#include "runtime/core/users/user_table.hpp"

#include "runtime/core/calls/principal.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/records/key_set.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/users/secret_mask.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <kj/encoding.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>

namespace understudy {

namespace {

constexpr std::array<const char*, 5> user_role_names{"none", "monitor", "read", "write", "operate"};
constexpr std::string_view secret_hash_prefix = "sha256:";
/// A shorter secret can only come from a hash that was written by hand, and is open to guessing.
constexpr std::size_t secret_bytes_min = 32;

/// The key in the table `[certificates_revoked]` that stands for the names that were dropped.
constexpr const char* other_names = "_others";

/// The limit of a label in a DNS name, which the name becomes in the user's certificate.
constexpr std::size_t user_name_length_max = 63;
/// Two secrets let a user change to a new one without a gap.
constexpr std::size_t secrets_per_user_max = 2;

using bits_256 = std::array<unsigned char, 32>;

/// Returns true if `text` has the form of a result of hash_secret().
bool is_secret_hash(std::string_view text) {
  if (!text.starts_with(secret_hash_prefix)) return false;
  const auto digits = text.substr(secret_hash_prefix.size());
  return digits.size() == 2 * sizeof(bits_256) &&
         digits.find_first_not_of("0123456789abcdef") == digits.npos;
}

/// Compares in constant time, so that the duration of a login reveals nothing about a hash.
bool has_secret_hash(const user& entry, const std::string& hash) {
  return std::ranges::any_of(entry.secret_hashes, [&](const std::string& each) {
    return each.size() == hash.size() && CRYPTO_memcmp(each.data(), hash.data(), hash.size()) == 0;
  });
}

bool is_valid_prefix(const std::string& prefix) {
  return !prefix.empty() && std::ranges::all_of(prefix, [](char c) { return c > ' ' && c <= '~'; });
}

/// Checks `entry` by itself, without regard to the other users.
status validate_user(const user& entry) {
  if (entry.name.size() > user_name_length_max || !is_plain_name(entry.name, "-"))
    return failure{errc::invalid_input,
                   "a user's name must have 1 to 63 characters from a-z, 0-9 and -"};
  if (entry.name == "default" || entry.name == "anonymous")
    return failure{errc::invalid_input,
                   "the names default and anonymous are reserved; choose another name"};

  if (entry.role == user_role::none)
    return failure{errc::invalid_input, "the role must be monitor, read, write or operate"};
  const bool has_keys = entry.role == user_role::read || entry.role == user_role::write;
  if (!has_keys && !entry.prefixes.empty())
    return failure{errc::invalid_input,
                   fmt::format("the role {} applies to the whole cluster; remove the prefixes, as "
                               "`users set --all-keys` does",
                               name_of(entry.role))};
  if (!std::ranges::all_of(entry.prefixes, is_valid_prefix))
    return failure{errc::invalid_input,
                   "a prefix must have one or more printable ASCII characters, without spaces"};
  if (!validate_principal({entry.name, entry.groups}))
    return failure{
        errc::invalid_input,
        "a user has at most 64 groups of 4096 bytes together; the name of a group must be 1 to "
        "256 bytes of UTF-8, without commas, control characters and spaces at the ends"};

  if (entry.secret_hashes.size() > secrets_per_user_max)
    return failure{errc::invalid_input,
                   "a user has at most two secrets; run `users retire` to remove the older secret"};
  if (!std::ranges::all_of(entry.secret_hashes, is_secret_hash))
    return failure{
        errc::invalid_input,
        "secret_hashes must contain hashes, not secrets; run `users add` to create a user"};
  return done{};
}

/// Formats strings without control characters as a TOML array.
std::string toml_array_of(const std::vector<std::string>& values) {
  std::string text;
  for (const auto& value : values) {
    text += text.empty() ? "\"" : ", \"";
    for (const char c : value) {
      if (c == '"' || c == '\\') text += '\\';
      text += c;
    }
    text += '"';
  }
  return "[" + text + "]";
}

/// Reads the table `[user.NAME]`. user_table::add() validates the result.
user read_user_entry(const std::string& name, const toml_reader& from) {
  from.allow_only({"role", "prefixes", "secret_hashes", "groups", "impersonate"});
  user entry{name, parse_user_role(from.string("role")).value_or(user_role::none),
             from.strings_or("prefixes", {}), from.strings_or("secret_hashes", {})};
  entry.groups = from.strings_or("groups", {});
  entry.may_impersonate = from.boolean_or("impersonate", false);

  // An operator who removes the last prefix must not grant all keys by accident.
  if (from.has("prefixes") && entry.prefixes.empty())
    from.fail("prefixes", "is empty; to allow all keys, remove this line");
  return entry;
}

}  // namespace

const char* name_of(user_role role) {
  return user_role_names[static_cast<std::size_t>(role)];
}

std::optional<user_role> parse_user_role(std::string_view name) {
  for (std::size_t i = 0; i < user_role_names.size(); ++i)
    if (name == user_role_names[i]) return static_cast<user_role>(i);
  return std::nullopt;
}

bool user::allows(user_role needed, std::string_view key) const {
  const auto matches = [key](const std::string& prefix) { return key.starts_with(prefix); };
  return allows(needed) || (role >= needed && std::ranges::any_of(prefixes, matches));
}

bool user::allows(user_role needed, const key_set& accessed) const {
  // A request that does not list its keys may reach any record.
  const bool spans_partition = accessed.all_records || accessed.merge_replies || accessed.partition;
  if (accessed.keys.empty() || spans_partition) return allows(needed);
  return std::ranges::all_of(accessed.keys,
                             [&](std::string_view key) { return allows(needed, key); });
}

bool user::has_same_rights(const user& other) const {
  return role == other.role && prefixes == other.prefixes && groups == other.groups &&
         may_impersonate == other.may_impersonate;
}

bool user::has_all_secrets_of(const user& other) const {
  return std::ranges::all_of(other.secret_hashes,
                             [this](const auto& hash) { return has_secret_hash(*this, hash); });
}

result<user_table> user_table::parse(std::string_view text, const std::string& file,
                                     user_role anonymous) {
  if (text.empty()) return user_table{anonymous};
  bool has_valid_syntax = false;
  auto parsed = toml_document{text, file}.read([&](const toml_reader& root) {
    has_valid_syntax = true;
    root.allow_only({"user", "certificates_revoked"});
    user_table table{anonymous};
    for (const auto& [name, from] : root.tables_of("user"))
      if (const auto added = table.add(read_user_entry(name, from)); !added)
        from.fail("", added.error().text);

    if (const auto revoked = root.table("certificates_revoked")) {
      for (const auto& name : revoked->keys()) {
        if (name != other_names && !validate_user({name, user_role::read}))
          revoked->fail("", "a key is not the name of a user");
        table.revoked_until_ms_[name] = revoked->integer_or(name, 0, INT64_MAX, 0);
      }
    }
    return table;
  });
  if (parsed) return parsed;

  // The error must not show a secret that was pasted by mistake. The description of a syntax error
  // quotes the input, so only its position is kept.
  const auto& error = parsed.error().text;
  if (has_valid_syntax) return failure{errc::invalid_config, mask_secrets(error)};
  const auto position = error.substr(0, error.find(": ", file.size()));
  return failure{errc::invalid_config,
                 mask_secrets(position) + ": not valid TOML; correct this line of the users file"};
}

std::string user_table::to_toml() const {
  std::string text = "# The `users` command rewrites this file and does not keep comments.\n";
  if (!revoked_until_ms_.empty()) text += "\n[certificates_revoked]\n";
  for (const auto& [name, time_ms] : revoked_until_ms_)
    text += fmt::format("{} = {}\n", name, time_ms);
  for (const auto& [name, entry] : users_) {
    text += fmt::format("\n[user.{}]\n", name);
    if (!entry.prefixes.empty()) text += "prefixes = " + toml_array_of(entry.prefixes) + "\n";
    if (!entry.groups.empty()) text += "groups = " + toml_array_of(entry.groups) + "\n";
    if (entry.may_impersonate) text += "impersonate = true\n";
    text += "secret_hashes = " + toml_array_of(entry.secret_hashes) + "\n";
    // The required key comes last, so that a truncated file cannot yield a user without prefixes.
    text += fmt::format("role = \"{}\"\n", name_of(entry.role));
  }
  return text;
}

status user_table::add(user entry) {
  if (const auto valid = validate_user(entry); !valid) return valid.error();
  if (users_.contains(entry.name))
    return failure{
        errc::invalid_input,
        "the user " + entry.name + " exists; run `users set` or `users rotate` to change it"};
  if (users_.size() >= users_max)
    return failure{errc::invalid_input,
                   fmt::format("there are {} users already; remove a user", users_max)};

  // A bearer token is only the secret, so each secret must identify one user.
  for (const auto& [name, other] : users_)
    for (const auto& hash : entry.secret_hashes)
      if (std::ranges::count(other.secret_hashes, hash) > 0)
        return failure{errc::invalid_input,
                       "the user " + name + " has the same secret; give each user a new secret"};

  const auto name = entry.name;
  users_.emplace(name, std::move(entry));
  return done{};
}

void user_table::revoke_certificates(const std::string& name, std::int64_t time_ms) {
  revoked_until_ms_[name] = std::max(revoked_until_ms_[name], time_ms);
  if (revoked_until_ms_.size() <= 2 * users_max) return;

  // Bound the table by dropping the oldest entry of a removed user. Its time moves to the entry for
  // all other names, so that the certificates stay revoked if the name returns.
  const auto oldest = std::ranges::min_element(revoked_until_ms_, {}, [this](const auto& each) {
    const bool must_stay = each.first == other_names || users_.contains(each.first);
    return must_stay ? INT64_MAX : each.second;
  });
  auto& others = revoked_until_ms_[other_names];
  others = std::max(others, oldest->second);
  revoked_until_ms_.erase(oldest);
}

user_table user_table::pending(user_role anonymous) {
  user_table table{anonymous};
  table.is_pending_ = true;
  return table;
}

bool user_table::has_operator() const {
  return std::ranges::any_of(
      users_, [](const auto& each) { return each.second.role == user_role::operate; });
}

bool user_table::has_operator_with_secret() const {
  return std::ranges::any_of(users_, [](const auto& each) {
    return each.second.role == user_role::operate && !each.second.secret_hashes.empty();
  });
}

std::optional<login> user_table::log_in(std::string_view name, std::string_view secret) const {
  if (secret.size() < secret_bytes_min) return std::nullopt;
  const auto hash = hash_secret(secret);
  for (const auto& [known, entry] : users_)
    if (has_secret_hash(entry, hash) && (name.empty() || name == known)) return login{known, hash};
  return std::nullopt;
}

credentials parse_authorization(std::string_view header) {
  // The header has the form "SCHEME VALUE", and the scheme ignores case.
  const auto scheme = header.substr(0, header.find(' '));
  const auto value =
      header.substr(std::min(header.find_first_not_of(' ', scheme.size()), header.size()));
  if (equals_ignoring_case(scheme, "Bearer")) return {.secret = std::string{value}};
  if (!equals_ignoring_case(scheme, "Basic")) return {};

  // The value is "NAME:SECRET" in padded Base64.
  constexpr std::size_t value_bytes_max = 1024;
  if (value.size() > value_bytes_max || value.size() % 4 != 0) return {};
  const auto bytes = kj::decodeBase64({value.data(), value.size()});
  if (bytes.hadErrors) return {};
  const std::string decoded{bytes.begin(), bytes.end()};
  const auto colon = decoded.find(':');
  if (colon == decoded.npos) return {};
  return {decoded.substr(0, colon), decoded.substr(colon + 1)};
}

std::optional<login> user_table::log_in_by_header(std::string_view authorization) const {
  const auto given = parse_authorization(authorization);
  return log_in(given.name, given.secret);
}

const user* user_table::find(const login& client) const {
  if (client.user.empty()) return &anonymous_;
  const auto found = users_.find(client.user);
  if (found == users_.end()) return nullptr;

  // A login by secret ends when that secret is retired.
  const auto& hashes = found->second.secret_hashes;
  if (!client.secret_hash.empty() && std::ranges::count(hashes, client.secret_hash) == 0)
    return nullptr;

  // A login by certificate ends when the certificates up to its time of issue are revoked.
  const auto revoked = revoked_until_ms_.find(client.user);
  const bool may_be_revoked =
      client.certificate_issued_ms != 0 && revoked != revoked_until_ms_.end();
  if (may_be_revoked && client.certificate_issued_ms <= revoked->second) return nullptr;
  return &found->second;
}

parsed_users::parsed_users(std::string source, const std::string& file) : text(std::move(source)) {
  if (auto parsed = user_table::parse(text, file))
    table = std::move(*parsed);
  else
    error = parsed.error().text;
}

result<std::string> revise_users(const std::string& previous, const std::string& wanted,
                                 std::int64_t time_ms, bool is_forced) {
  auto before = user_table::parse(previous, "the users");
  auto after = user_table::parse(wanted, "the users");
  if (!after) return after.error();
  if (!before) return after->to_toml();  // A newer version has written the previous text.

  // Do not lock the operators out. An operator without a secret may have a certificate, but the
  // cluster cannot know that.
  const bool loses_operator = before->has_operator() && !after->has_operator();
  const bool loses_secret =
      before->has_operator_with_secret() && !after->has_operator_with_secret();
  if (!is_forced && (loses_operator || loses_secret))
    return failure{errc::not_permitted, last_operator_text};

  // Keep the earlier revocations, so that an old file cannot undo them. A forced change may correct
  // a time that a wrong clock has put into the future.
  const auto& revoked = before->revocations();
  for (const auto& [name, until_ms] : revoked)
    after->revoke_certificates(name, is_forced ? std::min(until_ms, time_ms) : until_ms);

  // The certificates of a removed user must not work for a later user of the same name.
  for (const auto& [name, entry] : before->users())
    if (!after->users().contains(name)) after->revoke_certificates(name, time_ms);

  // A new user may have the name of one whose revocation was dropped from the table.
  if (const auto others = revoked.find(other_names); others != revoked.end())
    for (const auto& [name, entry] : after->users())
      if (!before->users().contains(name)) after->revoke_certificates(name, others->second);
  return after->to_toml();
}

std::string generate_secret() {
  bits_256 bits{};
  if (RAND_bytes(bits.data(), static_cast<int>(bits.size())) != 1)
    throw std::runtime_error{"OpenSSL cannot generate random numbers"};
  return fmt::format("{:02x}", fmt::join(bits, ""));
}

bool is_generated_secret(std::string_view text) {
  return is_secret_hash(std::string{secret_hash_prefix}.append(text));
}

std::string hash_secret(std::string_view secret) {
  bits_256 digest{};
  if (SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(), digest.data()) ==
      nullptr)
    throw std::runtime_error{"OpenSSL cannot compute SHA-256"};
  return fmt::format("{}{:02x}", secret_hash_prefix, fmt::join(digest, ""));
}

}  // namespace understudy
