#pragma once
/// Chat rooms with their last 10,000 posts, and with presence that expires.

#include <understudy/entity.hpp>

#include "apps/samples/chat/chat.capnp.h"

namespace chat_rooms {

namespace us = understudy;

/// One room. The key is the room's name.
struct room : us::entity<Room> {
  using tables = us::list<us::table<Post, "posts">, us::table<Member, "members">>;
  using requests = us::list<Say, Since, Here, Who>;
  using messages = us::list<Leave>;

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

}  // namespace chat_rooms
