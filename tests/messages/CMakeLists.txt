understudy_schemas(TARGET evolution_schemas FILES evolution_old.capnp evolution_new.capnp)
understudy_test(messages_test LABEL unit FOLDER . LINK understudy::messages evolution_schemas)
