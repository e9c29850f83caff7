# frozen_string_literal: true

# Prints the public items of the installed gem, for compare.py: those of its code, and those of its signatures.

require "ottla"
require "rbs"

def fact(item, text) = puts("#{item}\t#{text}")

def describe_method(item, method)
  fact(item, "is a method")
  positional = method.parameters.select { |kind, _| %i[req opt].include?(kind) }
  positional.each_with_index do |(kind, _), at|
    fact(item, "takes argument #{at + 1}")
    fact(item, "requires argument #{at + 1}") if kind == :req
  end
  method.parameters.each do |kind, name|
    fact(item, "takes #{name}:") if %i[key keyreq].include?(kind)
    fact(item, "requires #{name}:") if kind == :keyreq
  end
end

def describe_class(kind)
  (kind.ancestors - Object.ancestors - [kind]).each { |ancestor| fact(kind, "is a #{ancestor}") if ancestor.name }
  kind.members.each_with_index { |name, at| fact(kind, "member #{at + 1} is #{name}") } if kind < Data
  kind.public_instance_methods.map { |name| kind.instance_method(name) }.each do |method|
    describe_method("#{kind}##{method.name}", method) if method.owner.name&.start_with?("Ottla")
  end
end

def alternatives(type)
  case type
  when RBS::Types::Union then type.types.flat_map { |member| alternatives(member) }
  when RBS::Types::Optional then [*alternatives(type.type), "nil"]
  else [short(type)]
  end
end

def short(type) = type.to_s.gsub(/(?<!\w)::(Ottla::)?/, "")

def describe_signature(item, signature)
  function = signature.type
  block = "with a block #{short(signature.block.type.param_to_s).inspect}, " if signature.block
  fact(item, "#{block}returns #{short(function.return_type)}")
  positional = function.required_positionals + function.optional_positionals
  parameters = positional.each_with_index.to_h { |parameter, at| ["argument #{at + 1}", parameter] }
  parameters.merge!(function.required_keywords, function.optional_keywords)
  parameters.each { |name, parameter| alternatives(parameter.type).each { |type| fact(item, "#{name} accepts #{type}") } }
  function.required_positionals.each_index { |at| fact(item, "requires argument #{at + 1}") }
  function.required_keywords.each_key { |name| fact(item, "requires #{name}:") }
end

def own?(name) = name.to_s.start_with?("::Ottla")

def describe_signatures(folder)
  loader = RBS::EnvironmentLoader.new
  loader.add(path: folder)
  environment = RBS::Environment.from_loader(loader).resolve_type_names
  builder = RBS::DefinitionBuilder.new(env: environment)
  environment.type_alias_decls.each do |name, entry|
    alternatives(entry.decl.type).each { |type| fact("sig #{short(name)}", "can be #{type}") } if own?(name)
  end
  environment.constant_decls.each { |name, entry| fact("sig #{short(name)}", "is a #{short(entry.decl.type)}") if own?(name) }
  environment.class_decls.each_key.select { |name| own?(name) }.each do |name|
    fact("sig #{short(name)}", "is declared")
    { "#" => builder.build_instance(name), "." => builder.build_singleton(name) }.each do |separator, definition|
      definition.methods.each do |method_name, method|
        next unless own?(method.defined_in)

        method.method_types.each { |signature| describe_signature("sig #{short(name)}#{separator}#{method_name}", signature) }
      end
    end
  end
end

Ottla.singleton_methods.each { |name| describe_method("Ottla.#{name}", Ottla.method(name)) }
Ottla.constants.each do |name|
  value = Ottla.const_get(name)
  fact("Ottla::#{name}", "is a #{value.class}")
  describe_class(value) if value.is_a?(Class)
end
describe_signatures(Pathname(Gem.loaded_specs.fetch("ottla").full_gem_path) / "sig")
