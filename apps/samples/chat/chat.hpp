#pragma once
/// Chat rooms with their last 10,000 posts, and with presence that expires.

#include <understudy/app.hpp>

#include <algorithm>
#include <sstream>

#include "apps/samples/chat/chat.capnp.h"

namespace chat_rooms {

namespace us = understudy;

/// Returns the fewest edits that make `word` a part of `text` (Sellers, 1980).
inline std::size_t typos(std::string_view word, std::string_view text) {
  std::vector<std::size_t> row(text.size() + 1), next = row;
  for (const char letter : word) {
    next[0] = row[0] + 1;
    for (std::size_t i = 0; i < text.size(); ++i)
      next[i + 1] = std::min({row[i] + (letter != text[i]), row[i + 1] + 1, next[i] + 1});
    row.swap(next);
  }
  return std::ranges::min(row);
}

/// One room. The key is the room's name.
struct room : us::entity<Room> {
  using tables = us::list<us::table<Post, "posts">, us::table<Member, "members">>;
  using requests = us::list<Say, Since, Search, Here, Who>;
  using messages = us::list<Leave>;
  static constexpr bool parallel = true;  // A search can take milliseconds.

  void on(Say::Reader say) {
    if (say.getText().size() == 0 || say.getText().size() > 4000)
      throw us::rejected{"a post must have 1 to 4000 bytes"};
    auto post = rows<Post>().append();
    post.setText(say.getText());
    if (!caller().name.empty()) post.setAuthor(caller().name);
    post.setSentMs(now_ms());
    rows<Post>().trim(10'000);
  }
  // Request and reply have a `cursor`, so a watch of this query is a stream of all posts.
  void on(Since::Reader since, Posts::Builder out) const {
    const auto page = rows<Post>().after(since.getCursor(), 100);
    page.copy_to(out.initPosts(page.size()));
    out.setCursor(page.cursor());
    out.setHasGap(page.has_gap());
  }
  // Replies with the best match among the last 100 posts.
  void on(Search::Reader search, Match::Builder out) const {
    if (search.getText().size() > 32) throw us::rejected{"a search has at most 32 bytes"};
    for (const auto& post : rows<Post>().before("", 100))
      if (const auto count = typos(search.getText().cStr(), post.value.getText().cStr());
          count < out.getTypos()) {
        out.setTypos(count);
        out.setPost(post.value);
      }
  }

  void on(Here::Reader) {
    const auto name = caller().name;
    if (name.empty()) throw us::forbidden{"only a caller with a name can be present"};
    rows<Member>().edit(name);
    timer<Leave>(std::chrono::seconds{15}, name).setName(name);  // Replaces the earlier timer.
  }
  void on(Leave::Reader leave) { rows<Member>().erase(leave.getName()); }
  void on(Who::Reader, Names::Builder out) const {
    const auto page = rows<Member>().after("", 1000);
    auto names = out.initNames(page.size());
    for (unsigned i = 0; i < page.size(); ++i) names.set(i, page[i].key);
  }
};

/// Serves one client such as `nc`. The first line names a room and a user, and the others are
/// posts.
struct guest : us::connection {
  std::string line, place, name;

  void start() { write("Enter a room and your name, such as: hall ann\n"); }
  void stop() { write("This node stops. Connect to another.\n"); }
  void on_bytes(std::string_view bytes) override {
    for (const unsigned char c : bytes) {
      if (c == '\n') name.empty() ? enter(std::exchange(line, {})) : say(std::exchange(line, {}));
      if (c >= ' ' && line.size() <= 4000) line += static_cast<char>(c);
    }
  }
  void enter(const std::string& words) {
    const auto is_plain = [](unsigned char c) { return c == ' ' || std::isalnum(c) != 0; };
    if (words.size() > 64 || !std::ranges::all_of(words, is_plain) ||
        !(std::istringstream{words} >> place >> name))
      return write("Use two short words of letters and digits.\n");
    const auto show = [this](Posts::Reader page) {
      for (const auto post : page.getPosts()) {
        auto text = post.getAuthor().cStr() + std::string{": "} + post.getText().cStr();
        std::erase_if(text, [](unsigned char c) { return c < ' '; });  // HTTP allows any text.
        write(text + "\n");
      }
    };
    watch<Since>(us::ref<room>{place}, Since::Reader{}, show, who());
  }
  /// Nobody has checked a guest's name, so a tilde keeps it from passing for a user's.
  us::principal who() const { return {"~" + name}; }
  void say(const std::string& text) {
    const auto fill = [&](Say::Builder out) { out.setText(text); };
    call<Say>(us::ref<room>{place}, fill, {.on_behalf_of = who()}).then([this](auto said) {
      if (!said.done()) write("Not confirmed: " + said.error_message() + "\n");
    });
  }
};

}  // namespace chat_rooms
