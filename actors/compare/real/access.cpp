#include "actors/compare/real/access.hpp"

#include <optional>

namespace us::compare {

void real_access::ask(std::uint32_t client, std::size_t node,
                      std::shared_ptr<const marked_request> what,
                      std::function<void(const node_reply&)> then) {
  std::optional<cables::inside> there;
  if (nodes_.hosts() != nullptr)
    there.emplace(*nodes_.hosts(), client % nodes_.size(), cables::host::clients);
  loop_.call(what_.ask(one_address_ ? *holder(client) : node, *what), timeout_,
             [this, then = std::move(then)](const exchange_loop::tcp_response& came) {
               then(what_.decode_reply(came));
             });
}

void real_access::ask_node(std::size_t node, const question& what,
                           std::function<void(const exchange_loop::tcp_response&)> then) {
  std::optional<cables::inside> there;
  if (nodes_.hosts() != nullptr) there.emplace(*nodes_.hosts(), node, cables::host::node);
  loop_.call(what, std::chrono::milliseconds{500}, std::move(then));
}

}  // namespace us::compare
