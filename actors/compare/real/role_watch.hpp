#pragma once
/// Asks each node again and again what it is and who leads: for the drawing of a run, for clients
/// that ask only the leader, and for faults that strike it.

#include "actors/compare/observed.hpp"
#include "actors/compare/real/access.hpp"

#include <vector>

namespace us::compare {

class role_watch {
 public:
  /// All of them outlive this, and no timer of `through` fires after this has gone.
  role_watch(processes& nodes, real_access& through, const system_under_test& what);

  /// Times are counted from now on.
  void begin();
  std::vector<node_span> end() { return roles_.end(through_.now() - began_); }

 private:
  void look();
  void hear(std::size_t node, const exchange_loop::tcp_response& came);
  void note(std::size_t node, std::string what);

  processes& nodes_;
  real_access& through_;
  const system_under_test& what_;
  role_log roles_;
  duration began_;
};

}  // namespace us::compare
