#pragma once
/// The users of a cluster and their rights: role-based access control with optional key prefixes.
/// The module performs no I/O. docs/operate/security.md describes the format of the users file.
///
/// A secret consists of 256 random bits, and the table stores only the secret's SHA-256 hash. A
/// deliberately slow hash such as bcrypt adds nothing for such secrets, and would let clients stall
/// the event loop by logging in.

#include <understudy/error.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

struct key_set;

/// What a user may do. Each role includes the roles before it.
enum class user_role : unsigned char {
  none,     ///< Nothing. The role of anonymous clients that must log in.
  monitor,  ///< Read the status and the metrics.
  read,     ///< Read records and the settings.
  write,    ///< Change records.
  operate,  ///< Change the cluster, for example its members and leaders.
};
/// Returns the name of `role`, for example "write".
const char* name_of(user_role role);
/// Returns the role with the given name, or nullopt if the name is unknown.
std::optional<user_role> parse_user_role(std::string_view name);

/// One entry of the users file, or the rights of anonymous clients.
struct user {
  std::string name = {};             ///< Empty for anonymous clients.
  user_role role = user_role::none;  ///< The highest role that the user has.
  /// The user may access only the keys that start with one of the prefixes. Empty allows all keys.
  std::vector<std::string> prefixes = {};
  /// The results of hash_secret() for up to two valid secrets, the older secret first.
  std::vector<std::string> secret_hashes = {};
  /// The groups that an entity's handler sees for this user. A group grants no rights by itself.
  std::vector<std::string> groups = {};
  /// True if the user may name an end user, with any groups, as the caller of a request.
  bool may_impersonate = false;

  /// Returns true if the user has the role `needed` for all keys.
  bool allows(user_role needed) const { return role >= needed && prefixes.empty(); }
  /// Returns true if the user has the role `needed` for `key`.
  bool allows(user_role needed, std::string_view key) const;
  /// Returns true if the user has the role `needed` for every record in `accessed`. A set that does
  /// not list keys counts as all keys.
  bool allows(user_role needed, const key_set& accessed) const;
  /// Compares all but the names and the secrets.
  bool has_same_rights(const user& other) const;
  bool has_all_secrets_of(const user& other) const;
};

/// The proof of identity that a client has given. A login contains no rights, so a server looks the
/// login up in the current table for each request.
struct login {
  std::string user = {};  ///< Empty if the client has not logged in.
  /// The hash of the secret that the client has presented. Empty after a login by certificate.
  std::string secret_hash = {};
  /// After a login by certificate: when the certificate was issued, in ms since the Unix epoch.
  std::int64_t certificate_issued_ms = 0;

  /// Compares the users and the secrets.
  friend bool operator==(const login&, const login&) = default;
};

/// What a client presents to log in.
struct credentials {
  std::string name = {};  ///< Empty for a bearer token.
  std::string secret = {};
};
/// Reads the value of an HTTP Authorization header with the scheme Bearer (RFC 6750) or Basic
/// (RFC 7617). Returns empty credentials for any other value.
credentials parse_authorization(std::string_view header);

/// The contents of a users file.
class user_table {
 public:
  /// The maximum number of users. The bound limits the cost of a login.
  static constexpr std::size_t users_max = 1000;
  /// Maps each user's name to the user.
  using user_map = std::map<std::string, user, std::less<>>;

  /// Creates a table without users, which gives anonymous clients the role `anonymous`.
  explicit user_table(user_role anonymous = user_role::none) : anonymous_{.role = anonymous} {}
  /// Returns the table of a node that has not received the cluster's users yet.
  static user_table pending(user_role anonymous);

  /// Parses the TOML document `text`. `file` is the name to use in error messages.
  /// @returns the table, or `errc::invalid_config`. The error never quotes a value of the file.
  static result<user_table> parse(std::string_view text, const std::string& file,
                                  user_role anonymous = user_role::none);
  /// Returns the users as a TOML document that parse() accepts.
  std::string to_toml() const;

  /// Returns all users, without the anonymous user.
  const user_map& users() const { return users_; }
  void set_anonymous_role(user_role role) { anonymous_.role = role; }
  /// Returns true if the table comes from pending().
  bool is_pending() const { return is_pending_; }
  /// Returns true if clients that have not logged in lack a right.
  bool restricts_anonymous() const { return anonymous_.role != user_role::operate; }
  /// Returns true if a user has the role `operate`.
  bool has_operator() const;
  /// Returns true if a user has the role `operate` and a secret.
  bool has_operator_with_secret() const;
  /// Adds `entry`. Fails with `errc::invalid_input` if the entry is invalid, if another user has
  /// the same name or secret, or if the table is full.
  status add(user entry);
  /// Removes the user called `name`, if the user exists.
  void remove(const std::string& name) { users_.erase(name); }
  /// Invalidates the certificates that were issued for `name` up to `time_ms`, in milliseconds
  /// since the Unix epoch. They stay invalid if a user of that name is added later.
  void revoke_certificates(const std::string& name, std::int64_t time_ms);
  /// Returns the times of revoke_certificates() by name.
  const std::map<std::string, std::int64_t, std::less<>>& revocations() const {
    return revoked_until_ms_;
  }

  /// Returns the login of the user who has `secret`, or nullopt. A non-empty `name` must be the
  /// name of that user. Hashes are compared in constant time.
  std::optional<login> log_in(std::string_view name, std::string_view secret) const;
  /// Like log_in(), for the value of an HTTP Authorization header.
  std::optional<login> log_in_by_header(std::string_view authorization) const;
  /// Returns the rights of `client`. The pointer is valid until the table changes. Returns null if
  /// the client's user, secret or certificate has been removed.
  const user* find(const login& client) const;

 private:
  user_map users_;
  user anonymous_;
  /// The times of revoke_certificates() by name. The entry `_others` applies to the users that are
  /// added after older entries have been dropped.
  std::map<std::string, std::int64_t, std::less<>> revoked_until_ms_;
  bool is_pending_ = false;
};

/// The text of a users file, which need not be valid, together with its table.
struct parsed_users {
  parsed_users(std::string source = {}, const std::string& file = "the users");
  explicit parsed_users(user_table users) : text(users.to_toml()), table(std::move(users)) {}

  friend bool operator==(const parsed_users& x, const parsed_users& y) { return x.text == y.text; }

  std::string text;
  user_table table;   ///< Empty if the text is invalid.
  std::string error;  ///< Why the text is invalid, or empty.
};

/// Applies the rules for every change of the users, and returns the text that replaces `previous`.
/// That text is `wanted` with all earlier revocations, and with the certificates of the removed
/// users revoked up to `time_ms`. Unless `is_forced`, fails with `not_permitted` if the change
/// takes the last operator away.
result<std::string> revise_users(const std::string& previous, const std::string& wanted,
                                 std::int64_t time_ms, bool is_forced);
/// The reason why revise_users() refuses a change.
inline constexpr const char* last_operator_text =
    "the change would take away the last user with the role operate; add another operator first, "
    "or "
    "pass --force (?force=true)";

/// The reason why a node refuses logins while user_table::is_pending().
inline constexpr std::string_view users_pending_text =
    "the node has not received the cluster's users yet; start the other nodes, or use another "
    "node; if its file newly asks for logins, its log names the steps";
/// The reason why an end user is refused who could pass for a user.
inline constexpr std::string_view reserved_name_text =
    "an end user cannot have the name of one of the cluster's users";
/// The reason why a node refuses all but `init` and its status before its first cluster view.
inline constexpr std::string_view no_view_text =
    "this node has no data, and waits for a cluster; see `status`, or use another node";
/// The member `code` of an HTTP response with one of these texts.
inline constexpr const char* users_pending_code = "users_pending";

/// Returns a new secret of 64 hexadecimal digits from OpenSSL's random number generator.
/// @throws std::runtime_error if the generator fails.
std::string generate_secret();
/// Returns true if `text` could be a result of generate_secret().
bool is_generated_secret(std::string_view text);
/// Returns "sha256:" followed by the 64 hexadecimal digits of the hash of `secret`.
std::string hash_secret(std::string_view secret);

}  // namespace understudy
