#include "actors/compare/real/role_watch.hpp"

#include <utility>

namespace us::compare {

using namespace std::chrono_literals;

role_watch::role_watch(processes& nodes, real_access& through, const system_under_test& what)
    : nodes_(nodes), through_(through), what_(what), roles_(nodes.size()), began_(through.now()) {
  look();
}

void role_watch::begin() {
  roles_ = role_log{nodes_.size()};
  began_ = through_.now();
}

void role_watch::look() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    const bool runs = nodes_.running(i);
    if (runs && !nodes_.paused(i)) {
      through_.ask_node(i, what_.ask_standing(i),
                        [this, i](const exchange_loop::tcp_response& came) { hear(i, came); });
      continue;
    }
    note(i, runs ? "hung" : nodes_.dying(i) ? dying_role : "down");
    through_.leaders().silent(i);
  }
  through_.after(50ms, [this] { look(); });
}

void role_watch::hear(std::size_t node, const exchange_loop::tcp_response& came) {
  // It may have died since it was asked.
  if (!came || !nodes_.running(node) || nodes_.paused(node)) return;
  const auto said = what_.read_standing(node, *came);
  if (!said) return;
  note(node, said->role);
  through_.leaders().said(node, *said);
}

void role_watch::note(std::size_t node, std::string what) {
  if (nodes_.cut_off(node) && what != "down") what += ", cut off";
  roles_.note(node, what, through_.now() - began_);
}

}  // namespace us::compare
