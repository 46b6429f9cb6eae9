#include <understudy/app.hpp>

#include "apps/samples/chat/chat.hpp"
#include "apps/samples/chat/embedded_file.hpp"

understudy::app chat_app() {
  return {.name = "chat",
          .services = {understudy::service{"chat"}.add<chat_rooms::room>("room")},
          .actors = {understudy::on_each_connection<chat_rooms::guest>("lines")},
          .pages = {{"/chat", {"text/html", std::string{embedded_file("chat.html")}}}}};
}

int main(int argc, char** argv) {
  return understudy::main(argc, argv, chat_app);
}
