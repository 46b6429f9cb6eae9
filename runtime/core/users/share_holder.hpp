#pragma once
/// Who holds a share of a limited resource, such as connections, memory or turns. No I/O.
///
/// Shares have two levels. Each resource divides itself among the users, by a rule of its own. A
/// user's end users then divide that user's share, by room_in_share(). One end user thus cannot
/// keep the others out, and a user gains nothing by inventing end users.
///
/// The end users whom the program identifies belong to the user without a name. All visitors
/// together are one of these end users.

#include "messages/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// A share_holder in the form that messages carry.
struct share_id {
  /// The `end_user` of all visitors.
  static constexpr std::uint32_t visitors = 1;

  /// Returns the value of `user` for the user `name`. Never 0.
  static std::uint32_t user_of(std::string_view name);
  /// Returns the value of `end_user` for the end user `name`, which is empty for a visitor. Never
  /// 0. End users do not know the id of the cluster, and so cannot choose the share of another.
  static std::uint32_t end_user_of(std::string_view name, cluster_id cluster);
  /// Reads the fields `user` and `endUser` of a message::Request or a message::ActorRequest.
  template <class Request>
  static share_id of(const Request& request) {
    return {request.getUser(), request.getEndUser()};
  }

  /// Returns the number under which the holder is counted, and which a stored idempotency key
  /// carries. The upper half stands for the user, so the numbers of one user are adjacent. Two
  /// names whose hashes collide have one share.
  std::uint32_t number() const { return end_user == 0 ? user : first_number_of(user) | end_user; }
  /// Returns the lowest number() of the user to whom `number` belongs.
  static std::uint32_t first_number_of(std::uint32_t number) { return number & ~end_user_mask; }
  /// Returns the highest number() of that user.
  static std::uint32_t last_number_of(std::uint32_t number) { return number | end_user_mask; }

  std::uint32_t user = 0;      ///< 0 for the program's own calls.
  std::uint32_t end_user = 0;  ///< 0 if the user acts for nobody else.

 private:
  static constexpr std::uint32_t end_user_mask = 0xffff;
};

/// The user of a request, and the end user for whom that user acts.
struct share_holder {
  /// Returns the holder's name in errors and logs. Is empty for an anonymous client at `admin`.
  std::string name() const;
  share_id id(cluster_id cluster) const;

  std::string user = {};                     ///< Empty without a login as one of the users.
  std::optional<std::string> end_user = {};  ///< An empty name stands for all visitors.
};

/// How much of a resource one holder has.
struct share_usage {
  std::size_t own = 0;
  std::size_t of_user = 0;  ///< Of the holder's user with all its end users. Includes `own`.
};

/// Returns how much more a holder may take if its user may hold `user_share` in total.
///
/// An end user may hold three quarters of what the user's other holders leave (the dynamic
/// threshold of Choudhury and Hahne, 1998). A flood thus stops early, and the next end user still
/// finds room.
std::size_t room_in_share(std::size_t user_share, share_usage held, bool is_end_user);

}  // namespace understudy
